import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("The last node of a host", .timeLimit(.minutes(1)))
struct LastNodeTests {
    @Test("The last living node of a host continues with the state", arguments: 2...4)
    func goesOnAloneWithTheState(size: Int) async throws {
        let nodes = try await ClusterFixture(size: size).found()
        let ledgers = try await hostLedger(on: nodes)
        for ledger in ledgers { _ = try await ledger.deposit(1, to: "x") }
        async let ends: Void = withTaskGroup(of: Void.self) { group in
            for node in nodes.dropLast() { group.addTask { await node.membership.leave(isAbrupt: true) } }
        }
        // Some are on their way while the others end.
        for count in 1...100 { #expect(try await ledgers[size - 1].deposit(1, to: "x") == size + count) }
        await ends
        let view = try await nodes[size - 1].view { $0.members.count == 1 }
        #expect(view.number > 1)
        #expect(try await ledgers[size - 1].deposit(1, to: "x") == size + 101)
        await leave(nodes)
    }

    /// A node that is about to end fails its groups first, and may still have its say in the next view.
    @Test("A node keeps its groups when another node's groups have failed")
    func keepsItsGroupsIfThoseOfAnotherHaveFailed() async throws {
        let nodes = try await ClusterFixture(size: 3).found()
        let ledgers = try await hostLedger(on: nodes)
        _ = try await ledgers[0].deposit(5, to: "x")
        let failed = PendingReply()
        try ledgers[1].group.channel.queue.poller.run { loop in
            loop.fail(LockstepError(.notMember, "This is a test."))
            failed.succeed(())
        }
        try await failed.value(as: Void.self)
        await nodes[2].membership.leave(isAbrupt: true)
        _ = try await nodes[0].view { $0.members.count == 2 }
        await nodes[1].membership.leave(isAbrupt: true)
        #expect(try await ledgers[0].deposit(1, to: "x") == 6)
        await leave(nodes)
    }

    @Test("The last living node accepts new members")
    func takesInOthersAgain() async throws {
        let cluster = ClusterFixture(size: 3)
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        _ = try await ledgers[0].deposit(5, to: "x")
        for node in nodes.dropLast() { await node.membership.leave(isAbrupt: true) }
        _ = try await nodes[2].view { $0.members.count == 1 }
        let late = [try await cluster.join("d"), try await cluster.join("e")]
        let others = try await hostLedger(on: late)
        #expect(try await others[1].deposit(1, to: "x") == 6)
        #expect(try await ledgers[2].deposit(1, to: "x") == 7)
        await leave(nodes + late)
    }
}
