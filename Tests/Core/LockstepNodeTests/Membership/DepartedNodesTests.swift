import LockstepFabric
import LockstepProtocol
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("The connections and the memory of former incarnations", .timeLimit(.minutes(2)))
struct DepartedNodesTests {
    private let cluster = ClusterFixture(size: 1, seeds: NodeAddress.free(1))

    private func wait(until isDone: () async -> Bool) async throws {
        while await !isDone() { try await Task.sleep(for: .milliseconds(20)) }
    }

    /// Connects a learner that never asks to be admitted, and never closes a connection by itself.
    private func connectLearner(to node: Node) async throws -> (mesh: Mesh, inbox: MeshInbox) {
        let region = try SharedMemoryRegion(name: "learner", size: cluster.configuration("x").regionBytes)
        let endpoint = try await StreamEndpoint(at: "127.0.0.1:0", .test(), logger: cluster.log.logger)
        let own = MeshNode(
            name: "x", incarnation: .random(in: 1 ... .max), process: 1, regionSize: region.region.size,
            address: endpoint.address)
        let rdma = try RDMAUse(cluster.configuration("x"), own: region, logger: cluster.log.logger)
        let inbox = MeshInbox()
        let mesh = try Mesh(
            MeshPlan(
                cluster: cluster.name, key: try cluster.configuration("x").key.load(), own: own,
                region: try Descriptor(copying: region.descriptor), handler: { inbox.note($0) },
                logger: cluster.log.logger,
                network: MeshNetwork(endpoint: endpoint, region: region, sharesMemory: false, rdma: rdma)))
        let member = node.membership.rendezvous.mesh.own
        mesh.connect(to: member)
        try await wait { inbox.memory(of: member.id) != nil }
        mesh.send(.follow(ClusterMessage.NodeRecord(MemberRecord(Peer(9), own))), to: member.id)
        try await wait { inbox.answer(of: member.id) == true }
        return (mesh, inbox)
    }

    @Test("A member releases the descriptors and the memory of a learner whose channel has broken, in the same view")
    func learnerIsReleased() async throws {
        let node = try await cluster.join("a")
        let view = node.membership.view.number
        // The second learner needs the place of the first.
        for _ in 0..<2 {
            let learner = try await connectLearner(to: node)
            defer { learner.mesh.close() }
            #expect(OpenSocket.accepted(at: cluster.seeds[0]).count >= 3)
            let memory = learner.inbox.memory(of: node.membership.me.incarnation)
            try #require(memory as? any RemoteMemory).close()
            try await wait { OpenSocket.accepted(at: cluster.seeds[0]).isEmpty }
            try await wait { await node.membership.peerMemories.isEmpty }
            #expect(node.membership.inbox.isAlone)
        }
        #expect(node.membership.view.number == view)
        await node.leave()
    }

    @Test("A node that leaves closes its channels, though its peer hears nothing and its memory is still referenced")
    func leaverClosesItsChannels() async throws {
        let node = try await cluster.join("a")
        let learner = try await connectLearner(to: node)
        let memory = try #require(learner.inbox.memory(of: node.membership.me.incarnation) as? any RemoteMemory)
        for socket in OpenSocket.accepted(at: cluster.seeds[0]) { socket.dropPackets() }
        learner.mesh.close()
        #expect(!memory.isOpen)
        try await wait { OpenSocket.dialed(to: cluster.seeds[0]).isEmpty }
        await node.leave()
    }
}
