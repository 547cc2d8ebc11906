import LockstepCoreTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// Runs a test on three nodes that host a till, and books if asked for.
private func withTills(
    hasBooks: Bool = true, attemptsMax: Int? = nil, restoresOneIn: Int = 0,
    performing perform: @escaping @Sendable (Till.Effect, EffectID) async throws -> Void = { _, _ in },
    _ body: ([Node], [Till.Handle], [Books.Handle]) async throws -> Void
) async throws {
    try await withCluster(of: 3) { nodes in
        var options = GroupOptions()
        options.effectAttemptsMax = attemptsMax
        options.restoresOneIn = restoresOneIn
        let tills = try await hostEverywhere("till", on: nodes, options: options, performing: perform) {
            Till(actorSystem: $0)
        }
        // A query on each member waits until the group is active and one member is chosen to run effects.
        for till in tills { _ = try await till.allFailures() }
        let books = hasBooks ? try await hostEverywhere("books", on: nodes) { Books(actorSystem: $0) } : []
        try await body(nodes, tills, books)
    }
}

extension Books.Handle {
    /// Waits until at least `count` amounts are posted, and returns them.
    fileprivate func posted(atLeast count: Int) async throws -> [Int] {
        while try await all().count < count { try await Task.yieldUnlessCancelled() }
        return try await all()
    }
}

extension Till.Handle {
    /// Waits until nothing is left to be done, as this member has heard.
    fileprivate func emptyOutbox() async throws {
        while try await group.status().outbox > 0 { try await Task.yieldUnlessCancelled() }
    }

    fileprivate func failures(atLeast count: Int) async throws -> [String] {
        while try await allFailures().count < count { try await Task.yieldUnlessCancelled() }
        return try await allFailures()
    }
}

/// The external effects that were performed, in order.
private final class Outside: Sendable {
    private let state = Mutex<[(effect: Till.Effect, id: EffectID)]>([])

    var done: [(effect: Till.Effect, id: EffectID)] { state.withLock { $0 } }

    func note(_ effect: Till.Effect, _ id: EffectID) { state.withLock { $0.append((effect, id)) } }
}

@Suite("Calls forwarded to other groups", .timeLimit(.minutes(1)))
struct ForwardedCallTests {
    @Test("A forwarded call to a deleted group fails, instead of waiting for a later group of that name")
    func failsForADeletedGroup() async throws {
        try await withTills { nodes, tills, _ in
            try await nodes[0].delete("books")
            try await tills[0].sell(1)
            #expect(try await tills[0].failures(atLeast: 1)[0].contains("was deleted"))
        }
    }

    @Test("Forwarded calls run once and in order")
    func runOnceAndInTheirOrder() async throws {
        try await withTills { _, tills, books in
            for number in 0..<100 { try await tills[number % 3].sell(number) }
            for handle in books { #expect(try await handle.posted(atLeast: 100) == Array(0..<100)) }
            for till in tills { try await till.emptyOutbox() }
            var hashes: Set<UInt64> = []
            for till in tills { hashes.insert(try await till.group.stateHash()) }
            #expect(hashes.count == 1)
            #expect(try await tills[0].group.channel.onPoller { loop, _ in !loop.isAwaited })
        }
    }

    @Test("Calls forwarded by one update keep their order")
    func ofOneUpdateKeepTheirOrder() async throws {
        try await withTills { _, tills, books in
            try await tills[1].sellMany(50)
            #expect(try await books[1].posted(atLeast: 50) == Array(0..<50))
        }
    }

    @Test("A forwarded call runs once even if two members send it")
    func runOnceThoughTwoMembersMakeThem() async throws {
        try await withTills { _, tills, books in
            try await tills[1].group.setRunsEffects(true)
            for number in 0..<50 { try await tills[2].sell(number) }
            for till in tills { try await till.emptyOutbox() }
            // Any duplicate is ordered before the last call that the slower of the two members forwards.
            try await tills[0].group.setRunsEffects(false)
            try await tills[2].sell(50)
            #expect(try await books[0].posted(atLeast: 51) == Array(0...50))
        }
    }

    @Test("Another member takes over pending forwarded calls")
    func areTakenOverByAnotherMember() async throws {
        try await withTills { _, tills, books in
            try await tills[0].group.setRunsEffects(false)
            try await tills[0].sellMany(3)
            #expect(try await books[0].all().isEmpty)
            #expect(try await tills[0].group.status().outbox == 3)
            try await tills[2].group.setRunsEffects(true)
            #expect(try await books[0].posted(atLeast: 3) == [0, 1, 2])
            try await tills[0].emptyOutbox()
        }
    }

    @Test("Forwarded calls continue after a restore")
    func goOnAfterARestore() async throws {
        try await withTills(restoresOneIn: 2) { _, tills, books in
            for number in 0..<20 {
                try await tills[number % 3].sell(2 * number)
                try await tills[number % 3].sell(2 * number + 1)
            }
            #expect(try await books[0].posted(atLeast: 40) == Array(0..<40))
            try await tills[0].emptyOutbox()
            #expect(try await tills[0].group.restoringFailure() == nil)
        }
    }

    @Test("Forwarded calls run once and in order through repeated takeovers")
    func changeHandsAgainAndAgain() async throws {
        try await withTills { _, tills, books in
            for number in 0..<30 {
                try await tills[number % 3].sell(number)
                try await tills[number % 3].group.setRunsEffects(false)
                try await tills[(number + 1) % 3].group.setRunsEffects(true)
            }
            #expect(try await books[0].posted(atLeast: 30) == Array(0..<30))
            for till in tills { try await till.emptyOutbox() }
            #expect(try await books[2].all() == Array(0..<30))
        }
    }

    @Test("A forwarded call's error is reported once to the calling actor")
    func thatThrowAreReportedOnceToTheActor() async throws {
        try await withTills { _, tills, books in
            try await tills[1].sell(-1)
            try await tills[1].sell(2)
            #expect(try await books[1].posted(atLeast: 1) == [2])
            for till in tills { #expect(try await till.failures(atLeast: 1) == ["NegativeAmount()"]) }
        }
    }

    @Test("A forwarded call's error is still reported after a takeover")
    func thatThrowAreReportedByTheNextMemberToo() async throws {
        try await withTills { _, tills, books in
            try await tills[0].group.setRunsEffects(false)
            try await tills[1].sell(-1)
            // The call runs, and the member that has made it ends before it can say so.
            let history = try await tills[1].sendReceipt(0).history
            let id = EffectID(group: "till", place: EffectID.Place(version: 1, index: 0, history: history))
            let channel = try tills[0].group.channel
            let call = Outbox.Call(
                place: id.place, incarnation: channel.members[0].incarnation, time: 0, type: nil, isOfRuntime: false,
                call: try EncodedCall(ActorSchema.number(of: "post(_:)")) { try $0.add(-1) })
            _ = try await CallRelay.send(
                .ofForwarded([call], from: "till", wantsResults: false), to: "books", of: nil, after: 0,
                from: channel.registry)
            try await tills[2].group.setRunsEffects(true)
            #expect(try await tills[0].failures(atLeast: 1) == ["NegativeAmount()"])
            #expect(try await books[1].all().isEmpty)
        }
    }

    @Test("A forwarded call waits until its target group is hosted")
    func waitUntilTheGroupIsHosted() async throws {
        try await withTills(hasBooks: false) { nodes, tills, _ in
            try await tills[1].sell(7)
            #expect(try await tills[1].group.status().outbox == 1)
            let books = try await hostEverywhere("books", on: nodes) { Books(actorSystem: $0) }
            #expect(try await books[2].posted(atLeast: 1) == [7])
        }
    }

    @Test("A call forwarded to a group of another actor type fails")
    func ofAGroupOfAnotherActorFail() async throws {
        try await withTills { _, tills, _ in
            try await tills[0].use("till")
            try await tills[0].sell(1)
            let failures = try await tills[2].failures(atLeast: 1)
            #expect(failures[0].contains("is of Till, not of Books"), "\(failures)")
        }
    }
}

@Suite("External effects", .timeLimit(.minutes(1)))
struct OutsideEffectTests {
    @Test("One member performs each effect, with a unique ID")
    func areDoneByOneMemberWithTheirIdentity() async throws {
        let outside = Outside()
        try await withTills(performing: outside.note) { _, tills, _ in
            var ids: [EffectID] = []
            for number in 0..<40 { ids.append(try await tills[number % 3].sendReceipt(number)) }
            for till in tills { try await till.emptyOutbox() }
            #expect(Set(ids).count == 40 && Set(outside.done.map(\.id)) == Set(ids))
            #expect(outside.done.count == 40)
            for (effect, id) in outside.done {
                #expect(effect == .receipt(number: try #require(ids.firstIndex(of: id))))
            }
        }
    }

    @Test("A failed effect is retried with the same ID")
    func areTriedAgainWithTheSameIdentity() async throws {
        let outside = Outside()
        try await withTills { effect, id in
            outside.note(effect, id)
            if outside.done.count < 3 { throw NegativeAmount() }
        } _: { _, tills, _ in
            let id = try await tills[1].sendReceipt(5)
            try await tills[1].emptyOutbox()
            #expect(outside.done.map(\.id) == [id, id, id])
            #expect(try await tills[1].allFailures().isEmpty)
        }
    }

    @Test("Effects that fail or hang do not block a later effect", arguments: [false, true])
    func doNotBlockOthers(hangs: Bool) async throws {
        let outside = Outside()
        try await withTills { effect, id in
            guard effect != .receipt(number: -1) else { return outside.note(effect, id) }
            if hangs { try await Task.sleep(for: .seconds(3600)) }
            throw NegativeAmount()
        } _: { _, tills, _ in
            for number in 0..<40 { _ = try await tills[0].sendReceipt(number) }
            let id = try await tills[0].sendReceipt(-1)
            while try await tills[0].group.status().outbox > 40 { try await Task.sleep(for: .milliseconds(10)) }
            #expect(outside.done.map(\.id) == [id])
        }
    }

    @Test("An effect is reported as failed after its last attempt")
    func failAfterSoManyAttempts() async throws {
        let outside = Outside()
        try await withTills(attemptsMax: 2) { effect, id in
            outside.note(effect, id)
            throw NegativeAmount()
        } _: { _, tills, _ in
            _ = try await tills[1].sendReceipt(5)
            for till in tills { #expect(try await till.failures(atLeast: 1) == ["NegativeAmount()"]) }
            #expect(outside.done.count == 2)
        }
    }

    @Test("Another member takes over an unfinished effect")
    func areTakenOverByAnotherMember() async throws {
        let outside = Outside()
        let started = Count()
        try await withTills { effect, id in
            started.raise()
            // The first member never comes to an end with it.
            if started.value == 1 { try await Task.sleep(for: .seconds(3600)) }
            outside.note(effect, id)
        } _: { _, tills, _ in
            let id = try await tills[1].sendReceipt(5)
            while started.value == 0 { try await Task.yieldUnlessCancelled() }
            #expect(try await tills[1].group.status().outbox == 1)
            try await tills[0].group.setRunsEffects(false)
            try await tills[1].group.setRunsEffects(true)
            for till in tills { try await till.emptyOutbox() }
            #expect(outside.done.map(\.id) == [id])
        }
    }

    @Test("An unfinished effect restarts when the same member takes over again")
    func areBegunAnewWhenAMemberIsTheOneAgain() async throws {
        let outside = Outside()
        let started = Count()
        try await withTills { effect, id in
            started.raise()
            if started.value == 1 { try await Task.sleep(for: .seconds(3600)) }
            outside.note(effect, id)
        } _: { _, tills, _ in
            let id = try await tills[0].sendReceipt(5)
            while started.value == 0 { try await Task.yieldUnlessCancelled() }
            try await tills[0].group.setRunsEffects(true)
            try await tills[0].emptyOutbox()
            #expect(outside.done.map(\.id) == [id])
        }
    }

    @Test("A full outbox refuses effects with `outboxFull`")
    func areRefusedWhereTheOutboxIsFull() async throws {
        try await withTills(performing: { _, _ in try await Task.sleep(for: .seconds(3600)) }) { _, tills, _ in
            // A part at a time: a node that is at one update for too long leaves.
            let part = Outbox.effectsMax / 8
            for _ in 0..<8 { #expect(try await tills[0].send(receipts: part) == part) }
            #expect(try await tills[0].send(receipts: 1) == 0)
            let error = await #expect(throws: LockstepError.self) { try await tills[1].sendReceipt(1) }
            #expect(error?.code == .outboxFull)
            let status = try await tills[1].group.status()
            #expect(status.outbox == Outbox.effectsMax)
        }
    }

    @Test("The outbox is part of the replicated state")
    func areState() async throws {
        try await checkDeterminism(of: { Till(actorSystem: $0) }) { till in
            for number in 0..<60 {
                // No node hosts the books, so the calls stay in the outbox.
                try await till.sell(number)
                _ = try await till.sendReceipt(number)
            }
            #expect(try await till.group.status().outbox >= 60)
        }
    }
}

/// In these tests "a" performs the effects of the till, and cannot send in the books.
@Suite("Calls relayed to other groups", .timeLimit(.minutes(1)))
struct RelayedCallTests {
    enum Obstacle: CaseIterable { case isSpare, doesNotSend, doesNotHost }

    private func withShop(
        whereFirst obstacle: Obstacle, _ body: ([Node], Till.Handle, Books.Handle) async throws -> Void
    ) async throws {
        let cluster = ClusterFixture(size: 2)
        // The books begin on "b" and "c" before "a" joins.
        async let b = cluster.join("b")
        async let c = cluster.join("c")
        let others = try await [b, c]
        let placement = obstacle == .isSpare ? ReplicaPlacement.replicas(2, atLeast: 1) : .everyone
        var books: [Books.Handle] = []
        for node in others {
            books.append(try await node.host("books", placement: placement) { Books(actorSystem: $0) })
        }
        _ = try await books[1].all()
        let first = try await cluster.join("a")
        var options = GroupOptions()
        options.sends = obstacle != .doesNotSend
        if obstacle != .doesNotHost {
            _ = try await first.host("books", placement: placement, options: options) { Books(actorSystem: $0) }
        }
        options.sends = false
        _ = try await hostEverywhere("till", on: others, options: options) { Till(actorSystem: $0) }
        let till = try await hostEverywhere("till", on: [first]) { Till(actorSystem: $0) }[0]
        try await body([first] + others, till, books[1])
        await leave([first] + others)
    }

    @Test("A call runs once and in order though its sender cannot send in the target", arguments: Obstacle.allCases)
    func runsOnce(obstacle: Obstacle) async throws {
        try await withShop(whereFirst: obstacle) { _, till, books in
            try await till.sellMany(20)
            try await till.emptyOutbox()
            #expect(try await till.allFailures() == [])
            #expect(try await books.all() == Array(0..<20))
        }
    }

    @Test("A relayed call may be longer than a message between members")
    func long() async throws {
        try await withShop(whereFirst: .doesNotHost) { _, till, books in
            let amounts = (0..<16_000).map { Int.max - $0 }
            try await till.sell(list: amounts)
            try await till.emptyOutbox()
            #expect(try await books.all() == amounts)
        }
    }

    @Test("The error of a relayed call, and a target of another type, are reported to the calling actor")
    func failures() async throws {
        try await withShop(whereFirst: .doesNotHost) { _, till, books in
            try await till.sell(-1)
            #expect(try await till.failures(atLeast: 1) == ["NegativeAmount()"])
            #expect(try await books.all().isEmpty)
            let registry = try till.group.channel.registry
            let failure = await #expect(throws: ForwardedFailure.self) {
                try await CallRelay.send(
                    .ofSession(.open(nonce: 1, timeout: 1), stamp: 0), to: "books", of: "Till", after: 0, from: registry
                )
            }
            #expect(failure?.description.contains("is of Books, not of Till") == true)
        }
    }

    @Test("Relayed calls run once and in order when the relaying member fails")
    func relayFails() async throws {
        try await withShop(whereFirst: .doesNotHost) { nodes, till, books in
            try await till.sellMany(200)
            _ = try await books.posted(atLeast: 10)
            await nodes[1].membership.leave(isAbrupt: true)
            try await till.emptyOutbox()
            #expect(try await till.allFailures() == [])
            #expect(try await books.all() == Array(0..<200))
        }
    }
}
