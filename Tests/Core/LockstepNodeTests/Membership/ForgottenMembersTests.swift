import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("Forgotten members", .timeLimit(.minutes(2)))
struct ForgottenMembersTests {
    /// Nodes that know each other by TCP alone, so that the kernel does not report their deaths.
    private func cluster(of size: Int) -> ClusterFixture {
        ClusterFixture(size: size, seeds: NodeAddress.free(size), failureTimeout: .seconds(1))
    }

    /// Asks again until the silence of the members has lasted for long enough.
    private func forget(_ names: [String], at node: Node) async throws {
        while true {
            do {
                return try await node.membership.forget(names)
            } catch let error as LockstepError where error.message.contains("is still responding") {
                try await Task.sleep(for: .milliseconds(50))
            }
        }
    }

    @Test("A minority continues after an operator forgets the dead members")
    func areForgottenWhenAPersonSaysSo() async throws {
        let nodes = try await cluster(of: 3).found()
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[0].deposit(5, to: "x") == 5)
        for node in nodes.dropLast() { await node.membership.leave(isAbrupt: true) }
        try await forget(["a", "b"], at: nodes[2])
        let view = try await nodes[2].view { $0.members.count == 1 }
        #expect(view.members.map(\.name) == ["c"])
        #expect(nodes[2].membership.voters == ["c"])
        #expect(try await ledgers[2].group.outlivingInterruptions { try await ledgers[2].balance(of: "x") } == 5)
        await leave(nodes)
    }

    @Test("Forgetting members on one survivor is enough")
    func oneOfTheRestNeedsToKnow() async throws {
        let nodes = try await cluster(of: 5).found()
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[0].deposit(5, to: "x") == 5)
        for node in nodes.dropLast(2) { await node.membership.leave(isAbrupt: true) }
        try await forget(["a", "b", "c"], at: nodes[4])
        for node in nodes.suffix(2) { _ = try await node.view { $0.members.map(\.name) == ["d", "e"] } }
        #expect(try await ledgers[3].group.outlivingInterruptions { try await ledgers[3].balance(of: "x") } == 5)
        await leave(nodes)
    }

    @Test("A node cannot join with the name of a living member")
    func theNameOfALivingOneIsRefused() async throws {
        let cluster = ClusterFixture(size: 2, seeds: NodeAddress.free(1))
        let nodes = try await cluster.found()
        #expect(await code { _ = try await cluster.join("b") } == .nameTaken)
        await leave(nodes)
    }

    @Test("A member that is still heard cannot be forgotten", .onOwnThreads)
    func areNotForgottenWhileTheyAreHeard() async throws {
        let cluster = ClusterFixture(size: 2, seeds: NodeAddress.free(2))
        let nodes = try await cluster.found()
        for name in ["a", "b", "c"] {
            #expect(await code { try await nodes[0].membership.forget([name]) } == .invalidConfiguration, "\(name)")
        }
        let address = StatusAddress(cluster: cluster.name, node: "a")
        #expect(await code { try AdminCommand.forget(["b"]).give(to: address) } == .invalidConfiguration)
        await leave(nodes)
    }
}
