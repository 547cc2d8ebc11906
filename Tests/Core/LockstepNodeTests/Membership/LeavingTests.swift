import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("Leaving", .timeLimit(.minutes(2)))
struct LeavingTests {
    @Test("A leaving member refuses new updates and answers those in flight")
    func answersCallsInFlight() async throws {
        try await withCluster(of: 2, configure: { $0.leaveTimeout = .seconds(300) }) { nodes in
            var options = GroupOptions()
            options.execution = .dedicatedThread
            let slow = try await hostEverywhere("slow", on: nodes, options: options) { Slow(actorSystem: $0) }
            let running = try await slow[0].pipeline.pass(#function)
            async let left: Void = nodes[0].leave()
            while await code(of: { _ = try await slow[0].pipeline.append(1) }) != .notMember {
                try await Task.sleep(for: .milliseconds(5))
            }
            Latch.named(#function).open()
            _ = try await running.value
            await left
        }
    }

    @Test("A node that cannot hand over its state stops at the deadline with an error that names `leaveTimeout`")
    func stopsAtTheDeadline() async throws {
        let cluster = ClusterFixture(size: 1)
        let a = try await cluster.join("a")
        _ = try await hostLedger(on: [a])[0].deposit(1, to: "x")
        // The only replica waits for this member to host the group.
        let b = try await cluster.join("b")
        _ = try await a.view { $0.members.count == 2 }
        await a.leave(within: .milliseconds(100))
        #expect(await a.lifecycle.incarnation.failure?.message.contains("`leaveTimeout`") == true)
        await leave([a, b])
    }

    @Test("A drain must be forced if a group would lose its state or be suspended", .onOwnThreads, arguments: [1, 2])
    func refusesAHarmfulDrain(count: Int) async throws {
        try await withCluster(of: count) { nodes in
            var ledger: Ledger.Handle?
            for node in nodes.reversed() {
                ledger = try await node.host("ledger", placement: .everyone(atLeast: count)) { Ledger(actorSystem: $0) }
            }
            _ = try await ledger?.deposit(1, to: "x")
            let address = StatusAddress(cluster: nodes[0].configuration.cluster, node: "a")
            let error = #expect(throws: LockstepError.self) {
                try AdminCommand.drain(isForced: false).give(to: address)
            }
            #expect(error?.message.contains(count == 1 ? "only replica" : "suspended") == true)
            try AdminCommand.drain(isForced: true).give(to: address)
            #expect(await nodes[0].lifecycle.incarnation.failure == nil)
        }
    }

    @Test("A member whose poller hangs can be removed")
    func removesAHangingMember() async throws {
        try await withCluster(of: 3, configure: { $0.stallTimeout = .seconds(600) }) { nodes in
            let ledgers = try await hostLedger(on: nodes)
            _ = try await ledgers[0].deposit(1, to: "x")
            let latch = Latch.named(#function)
            defer { latch.open() }
            nodes[2].membership.resources.pollers.first.run { _ in latch.pass() }
            try await latch.waitForArrivals(1)
            try await nodes[0].lifecycle.incarnation.remove("c", isForced: false)
            #expect(try await ledgers[0].deposit(1, to: "x") == 2)
        }
    }
}
