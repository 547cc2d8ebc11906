import LockstepShards
import LockstepTesting
import Testing

@Replicated(key: Int.self)
distributed actor Logbook {
    private var lines: Set<Int> = []

    @Keyed(by: "others") distributed func note(_ line: Int, with others: [Int]) { lines.insert(line) }

    @Query distributed func has(_ line: Int) -> Bool { lines.contains(line) }
}

@Suite("The outcome of a call by key", .timeLimit(.minutes(2)))
struct KeyOutcomeTests {
    /// Makes calls that end before their answers, and returns what the shards say about them.
    ///
    /// The time limit follows the machine's speed: it grows after a call that was not sent, and shrinks after a call that was answered.
    private func outcomes(of count: Int, in books: Logbook.Sharded, others: [Int] = [], from first: Int = 0)
        async throws -> [(line: Int, outcome: CallID.Outcome)]
    {
        var known: [(line: Int, outcome: CallID.Outcome)] = []
        var line = first
        var limit = Duration.milliseconds(1)
        while known.count < count {
            try Task.checkCancellation()
            line += 1
            let call = Task { [line, limit] in try await books[line % 50].within(limit).note(line, with: others) }
            let isCancelled = line.isMultiple(of: 2)
            if isCancelled {
                await Task.yield()
                call.cancel()
            }
            guard case .failure(let failure) = await call.result else {
                limit /= 2
                continue
            }
            guard let id = (failure as? LockstepError)?.callID else {
                if !isCancelled { limit = limit * 3 / 2 + .microseconds(10) }
                continue
            }
            var outcome = CallID.Outcome.pending
            while outcome == .pending { outcome = try await books[line % 50].outcome(of: id) }
            known.append((line, outcome))
        }
        return known
    }

    private func check(_ known: [(line: Int, outcome: CallID.Outcome)], in books: Logbook.Sharded) async throws {
        for (line, outcome) in known where outcome != .unknown {
            #expect(try await books[line % 50].has(line) == (outcome == .executed), "line \(line) is \(outcome)")
        }
    }

    private func withBooks(
        isClient: Bool, _ body: (_ own: Logbook.Sharded, _ called: Logbook.Sharded) async throws -> Void
    ) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let own = try await cluster.host("books", shards: 2) { Logbook(actorSystem: $0) }["a"]
            try await own.shards.verify()
            let called = isClient ? try await cluster["a"].connectClient().shards(Logbook.self, "books") : own
            for key in 0..<50 { try await called[key].note(0, with: []) }
            try await body(own, called)
        }
    }

    @Test("A shard that has passed no call on knows each outcome", arguments: [false, true])
    func known(isClient: Bool) async throws {
        try await withBooks(isClient: isClient) { own, books in
            let known = try await outcomes(of: 20, in: books)
            #expect(known.allSatisfy { $0.outcome != .unknown })
            try await check(known, in: own)
        }
    }

    @Test("A call that a shard has redirected or postponed is never reported wrongly", arguments: [false, true])
    func redirected(isClient: Bool) async throws {
        try await withBooks(isClient: isClient) { own, books in
            async let resized: Void = own.shards.resize(to: 4)
            var known = try await outcomes(of: 20, in: books)
            try await resized
            // The caller does not know the new shards of these keys yet.
            known += try await outcomes(of: 20, in: books, from: 1_000_000)
            known += try await outcomes(of: 20, in: books, others: [1, 2, 3, 4], from: 2_000_000)
            try await check(known, in: own)
        }
    }

    @Test("A group and the shards refuse each other's calls")
    func otherActor() async throws {
        try await withTestCluster(of: 1) { cluster in
            let books = try await cluster["a"].host("books") { Logbook(actorSystem: $0) }
            let pantry = try await cluster["a"].host("pantry") { Pantry(actorSystem: $0) }
            let ofGroup = try #require(try await pantry.pipeline.fillLast().id)
            let ofKey = CallID(ofGroup.origin, route: CallID.Route(shard: 0, slot: nil))
            let first = await #expect(throws: LockstepError.self) { try await books[0].outcome(of: ofGroup) }
            let second = await #expect(throws: LockstepError.self) { try await pantry.outcome(of: ofKey) }
            #expect([first?.code, second?.code] == [.invalid, .invalid])
        }
    }
}
