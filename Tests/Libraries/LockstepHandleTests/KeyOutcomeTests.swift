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
    /// Makes calls with short time limits, and returns what the shards say about those whose outcomes are unknown.
    private func outcomes(of count: Int, in books: Logbook.Sharded, others: [Int] = [], from first: Int = 0)
        async throws -> [(line: Int, outcome: CallID.Outcome)]
    {
        var known: [(line: Int, outcome: CallID.Outcome)] = []
        var line = first
        while known.count < count {
            line += 1
            let call = Task { [line] in
                try await books[line % 50].within(.microseconds(50 << (line % 7))).note(line, with: others)
            }
            if line.isMultiple(of: 2) {
                await Task.yield()
                call.cancel()
            }
            guard case .failure(let error as LockstepError) = await call.result, let id = error.callID else { continue }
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
