import LockstepCoreTesting
import LockstepServiceLifecycle
import Logging
import ServiceLifecycle
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("Nodes")
struct NodeTests {
    @Test("No object on the path of a call has a weak reference, which would slow down its retains")
    func hotObjectsHaveNoWeakReferences() async throws {
        final class Plain {}
        try await withLedgers { ledgers in
            let channel = try ledgers[0].group.channel
            for object in [channel, channel.queue, channel.queue.poller] as [AnyObject] {
                #expect(_getWeakRetainCount(object) == _getWeakRetainCount(Plain()), "\(type(of: object))")
            }
        }
    }

    @Test("A node's stream of views ends when it leaves")
    func showsItsViewsUntilItLeaves() async throws {
        try await withCluster(of: 2) { nodes in
            let views = nodes[0].views
            let watcher = Task { await views.reduce(into: []) { $0.append($1) } }
            await nodes[0].leave()
            #expect(await watcher.value == [nodes[0].membership.view])
            #expect(await nodes[0].views.reduce(into: 0) { count, _ in count += 1 } == 1)
        }
    }

    @Test("A node that has left refuses calls")
    func refusesCallsAfterItHasLeft() async throws {
        try await withCluster(of: 1) { nodes in
            let ledger = try await nodes[0].host("ledger") { Ledger(actorSystem: $0) }
            await nodes[0].leave()
            await nodes[0].leave()
            #expect(await code { _ = try await ledger.deposit(1, to: "x") } == .notMember)
            #expect(await code { _ = try await ledger.group.status() } == .notMember)
            #expect(await code { _ = try await nodes[0].host("other") { Ledger(actorSystem: $0) } } == .notMember)
        }
    }

    @Test("A waiting call fails when its node leaves")
    func waitingCallFailsWhenItsNodeLeaves() async throws {
        try await withCluster(of: 2) { nodes in
            let ledger = try await nodes[0].host("ledger") { Ledger(actorSystem: $0) }
            let waiting = Task { await code { _ = try await ledger.deposit(1, to: "x") } }
            await nodes[0].leave()
            #expect(await waiting.value == .notMember)
        }
    }

    @Test("A node leaves when its service group shuts down")
    func isAServiceThatLeavesWhenTheGroupShutsDown() async throws {
        try await withCluster(of: 1) { nodes in
            let group = ServiceGroup(
                configuration: ServiceGroupConfiguration(
                    services: [.init(service: NodeService(nodes[0]))], logger: Logger(label: "test")
                )
            )
            let running = Task { try await group.run() }
            await group.triggerGracefulShutdown()
            try await running.value
            #expect(await code { _ = try await nodes[0].host("x") { Ledger(actorSystem: $0) } } == .notMember)
        }
    }

    @Test("A join can be cancelled")
    func canBeCancelledWhileItJoins() async throws {
        let cluster = "test-\(UInt64.random(in: .min ... .max))"
        let joining = Task { try await Node.join(NodeConfiguration(cluster: cluster, name: "a", expecting: 2)) }
        joining.cancel()
        await #expect(throws: CancellationError.self) { try await joining.value }
    }

    @Test("No call hangs when its node leaves concurrently")
    func leavesNoCallWaiting() async throws {
        for _ in 0..<100 {
            try await withCluster(of: 1) { nodes in
                let ledger = try await nodes[0].host("ledger") { Ledger(actorSystem: $0) }
                await withTaskGroup(of: Void.self) { group in
                    for _ in 0..<4 {
                        group.addTask { while (try? await ledger.deposit(1, to: "x")) != nil {} }
                        group.addTask { while (try? await ledger.group.status()) != nil {} }
                    }
                    group.addTask { await nodes[0].leave() }
                    group.addTask { await nodes[0].leave() }
                }
            }
        }
    }

    @Test("A node stays a member when only its group handles are kept")
    func groupHandlesKeepTheNodeAMember() async throws {
        let cluster = "test-\(UInt64.random(in: .min ... .max))"
        let join = { @Sendable (name: String) in
            let node = try await Node.join(NodeConfiguration(cluster: cluster, name: name, expecting: 2))
            return try await node.host("ledger") { Ledger(actorSystem: $0) }
        }
        async let first = join("a")
        async let second = join("b")
        let ledgers = try await [first, second]
        for round in 1...20 { #expect(try await ledgers[round % 2].deposit(1, to: "x") == round) }
    }
}
