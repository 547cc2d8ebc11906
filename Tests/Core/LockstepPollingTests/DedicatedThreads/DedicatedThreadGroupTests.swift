import LockstepCoreTesting
import Synchronization
import Testing

@_spi(RawGroups) @testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("A group on a dedicated thread", .timeLimit(.minutes(1)))
struct DedicatedThreadGroupTests {
    @Test("A group on a dedicated thread keeps one order and equal replicas")
    func groupKeepsOrderAndEqualReplicas() async throws {
        try await withCluster(of: 3) { nodes in
            let options = onDedicatedThread { $0.auditInterval = 16 }
            let ledgers = try await hostEverywhere("ledger", on: nodes, options: options) { Ledger(actorSystem: $0) }
            try await load(ledgers, callers: 4, calls: 50)
            let lines = try await ledgers[0].lines()
            #expect(lines.count == 600 && Set(lines).count == 600)
            for ledger in ledgers { #expect(try await ledger.lines() == lines) }
            try await expectEqualCopies(ledgers)
            await #expect(throws: Overdrawn(account: "x", missing: 5)) {
                try await ledgers[1].withdraw(5, from: "x")
            }
            for ledger in ledgers { #expect(try await ledger.group.status().divergence == nil) }
        }
    }

    @Test("A group can use a dedicated thread on only one member")
    func mayBeOneOnOneMemberOnly() async throws {
        try await withCluster(of: 2) { nodes in
            let inline = try await nodes[0].host("slow") { Slow(actorSystem: $0) }
            let dedicatedThread = try await nodes[1].host("slow", options: onDedicatedThread()) {
                Slow(actorSystem: $0)
            }
            for number in 0..<20 { _ = try await (number % 2 == 0 ? inline : dedicatedThread).append(number) }
            #expect(try await dedicatedThread.numbers() == Array(0..<20))
            #expect(try await inline.numbers() == Array(0..<20))
        }
    }

    @Test("A replica on a dedicated thread is restored from snapshots")
    func isMadeAnewFromSnapshots() async throws {
        try await withCluster(of: 2) { nodes in
            let options = onDedicatedThread { $0.restoresOneIn = 3 }
            let slow = try await hostEverywhere("slow", on: nodes, options: options) { Slow(actorSystem: $0) }
            for number in 0..<50 { #expect(try await slow[number % 2].append(number) == UInt64(number + 1)) }
            for handle in slow {
                #expect(try await handle.numbers() == Array(0..<50))
                #expect(try await handle.group.restoringFailure() == nil)
            }
        }
    }

    @Test("A blocked dedicated thread does not delay other groups")
    func leavesTheOtherGroupsOfTheNodeAlone() async throws {
        try await withCluster(of: 2) { nodes in
            let latch = Latch.named(#function)
            let slow = try await hostEverywhere("slow", on: nodes, options: onDedicatedThread()) {
                Slow(actorSystem: $0)
            }
            let other = try await hostEverywhere("other", on: nodes, options: onDedicatedThread()) {
                Slow(actorSystem: $0)
            }
            let quick = try await hostEverywhere("quick", on: nodes) { Slow(actorSystem: $0) }
            async let passed = slow[0].pass(#function)
            try await latch.waitForArrivals(2)
            for number in 0..<10 {
                _ = try await other[1].append(number)
                _ = try await quick[0].append(number)
            }
            #expect(try await quick[1].numbers().count == 10)
            latch.open()
            #expect(try await passed == 1)
        }
    }

    @Test("A dedicated thread with a full backlog loses no update")
    func losesNothingWhenItsBacklogIsFull() async throws {
        try await withCluster(of: 2) { nodes in
            let latch = Latch.named(#function)
            let options = onDedicatedThread {
                $0.backlogBytes = 500
                $0.ringBytes = 4096
            }
            let slow = try await hostEverywhere("slow", on: nodes, options: options) { Slow(actorSystem: $0) }
            let first = try await slow[0].pipeline.pass(#function)
            try await latch.waitForArrivals(2)
            // More than the rings and the backlogs hold: some wait for room.
            let begun = Counter()
            let sending = Task {
                var calls: [Call<UInt64>] = []
                for number in 1...1000 {
                    calls.append(try await slow[0].pipeline.append(number))
                    begun.count.wrappingAdd(1, ordering: .relaxed)
                }
                return calls
            }
            // The backlog has room for six.
            while begun.count.load(ordering: .relaxed) < 30 { try await Task.yieldUnlessCancelled() }
            latch.open()
            #expect(try await slow[1].group.outcome(of: try #require(first.id)) == .executed)
            for (index, call) in try await sending.value.enumerated() {
                #expect(try await call.value == UInt64(index + 2))
            }
            for handle in slow { #expect(try await handle.numbers() == Array(0...1000)) }
        }
    }

    @Test("Calls to a blocked dedicated thread fail at their deadlines")
    func failsItsCallersAtTheirDeadlines() async throws {
        try await withCluster(of: 1, configure: { $0.callTimeout = .seconds(1) }) { nodes in
            let latch = Latch.named(#function)
            let slow = try await nodes[0].host("slow", options: onDedicatedThread()) { Slow(actorSystem: $0) }
            #expect(await code { _ = try await slow.pass(#function) } == .outcomeUnknown)
            #expect(await code { _ = try await slow.numbers() } == .notExecuted)
            #expect(await code { _ = try await slow.reading(.local).numbers() } == .notExecuted)
            latch.open()
            while try await slow.group.status().updates < 1 { try await Task.yieldUnlessCancelled() }
        }
    }

    @Test("A node can leave while its dedicated thread is busy")
    func mayBeLeftWhileItIsBusy() async throws {
        try await withCluster(of: 2) { nodes in
            let latch = Latch.named(#function)
            let slow = try await hostEverywhere("slow", on: nodes, options: onDedicatedThread()) {
                Slow(actorSystem: $0)
            }
            let running = try await slow[0].pipeline.pass(#function)
            let behind = try await slow[0].pipeline.append(1)
            try await latch.waitForArrivals(2)
            await nodes[0].leave()
            #expect(await code { _ = try await running.value } == .outcomeUnknown)
            #expect(await code { _ = try await behind.value } == .outcomeUnknown)
            #expect(await code { _ = try await slow[0].append(2) } == .notMember)
            #expect(await code { _ = try await slow[0].group.status() } == .notMember)
            latch.open()
        }
    }

    @Test("A dedicated thread finishes a delivered update after its view ends")
    func deliveredUpdateFinishesAfterItsView() async throws {
        try await withCluster(of: 2) { nodes in
            let latch = Latch.named(#function)
            let slow = try await hostEverywhere("slow", on: nodes, options: onDedicatedThread()) {
                Slow(actorSystem: $0)
            }
            let running = try await slow[0].pipeline.pass(#function)
            try await latch.waitForArrivals(2)
            await nodes[1].leave()
            _ = try await nodes[0].view { $0.members.count == 1 }
            latch.open()
            #expect(try await running.value == 1)
            #expect(try await slow[0].group.outcome(of: try #require(running.id)) == .executed)
        }
    }

    /// A node that is a spare in the next view, while its dedicated thread is busy with a call of the view before.
    private func withSpare(
        _ latch: String, callTimeout: Duration, _ body: (Node, _ running: Call<Int>) async throws -> Void
    ) async throws {
        let cluster = ClusterFixture(size: 2, callTimeout: callTimeout)
        let nodes = try await cluster.found()
        let placement = ReplicaPlacement.custom("the last two") { Array($0.members.suffix(2)) }
        let make: @Sendable (Node) async throws -> Slow.Handle = {
            try await $0.host("slow", placement: placement, options: onDedicatedThread()) { Slow(actorSystem: $0) }
        }
        async let other = make(nodes[1])
        let first = try await make(nodes[0])
        _ = try await other
        let running = try await first.pipeline.pass(latch)
        try await Latch.named(latch).waitForArrivals(2)
        let late = try await cluster.join("late")
        async let newcomer = make(late)
        while try first.group.channel.queue.refusal == nil { try await Task.yieldUnlessCancelled() }
        try await body(nodes[0], running)
        Latch.named(latch).open()
        _ = try await newcomer
        await leave(nodes + [late])
    }

    @Test("A running call fails at its deadline after its member becomes a spare")
    func ofASpareFailsItsCallersAtTheirDeadlines() async throws {
        try await withSpare(#function, callTimeout: .seconds(3)) { _, running in
            #expect(await code { _ = try await running.value } == .outcomeUnknown)
        }
    }

    @Test("A spare can leave while its dedicated thread is busy")
    func ofASpareMayBeLeft() async throws {
        try await withSpare(#function, callTimeout: .seconds(60)) { node, running in
            await node.leave()
            #expect(await code { _ = try await running.value } == .outcomeUnknown)
        }
    }

    @Test("A dedicated thread is rejected for a raw group or a backlog of zero")
    func isNotForRawGroups() async throws {
        struct Deaf: RawReceiver {
            mutating func receive(_ message: RawMessage, _ bytes: RawSpan) {}
        }
        try await withCluster(of: 1) { nodes in
            let wrong = await code { _ = try await nodes[0].hostRaw("raw", options: onDedicatedThread()) { Deaf() } }
            #expect(wrong == .invalidConfiguration)
            let none = await code {
                _ = try await nodes[0].host("slow", options: onDedicatedThread { $0.backlogBytes = 0 }) {
                    Slow(actorSystem: $0)
                }
            }
            #expect(none == .invalidConfiguration)
        }
    }
}

private final class Counter: Sendable {
    let count = Atomic<Int>(0)
}
