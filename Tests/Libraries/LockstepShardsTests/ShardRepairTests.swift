import Distributed
@_spi(Services) import LockstepShards
import LockstepTesting
import Testing

/// Its replicas differ after `draw(_:)` if they have different lots.
@Replicated
distributed actor Raffles {
    private var winners = KeyedMap<String, Int>()
    @Local private var lot: Int

    init(lot: Int, actorSystem: LockstepSystem) {
        self.lot = lot
        self.actorSystem = actorSystem
    }

    @Keyed(by: "name") distributed func draw(_ name: String) { winners[name] = lot }
    @Keyed(by: "name") distributed func winner(of name: String) -> Int? { winners[name] }
}

@Suite("Shards whose replicas differ", .timeLimit(.minutes(2)))
struct ShardRepairTests {
    @Test(
        "A shard refills its minority, or fails its calls until an operator chooses",
        arguments: [[1, 2, 2], [1, 2, 3]])
    func repairs(lots: [Int]) async throws {
        try await withCluster(of: 3) { nodes in
            var options = GroupOptions()
            options.auditInterval = 1
            options.savesEvidence = false
            var handles: [Raffles.Sharded] = []
            for (node, lot) in zip(nodes, lots) {
                handles.append(
                    try await node.host("raffles", shards: 1, options: options) { Raffles(lot: lot, actorSystem: $0) })
            }
            try await handles[1].draw("spring")
            if Set(lots).count == 3 {
                await #expect(throws: LockstepError.self) {
                    while true { _ = try await handles[0].winner(of: "spring") }
                }
                let error = try await #require(throws: LockstepError.self) { try await handles[0].draw("summer") }
                #expect(error.code == .replicasDiffer && error.message.contains("lockstep group keep raffles/0"))
                try await nodes[0].keepReplica(of: "raffles/0", on: nodes[1].configuration.name)
            }
            for handle in handles {
                // A call fails if its replica is stopped meanwhile.
                while (try? await handle.winner(of: "spring")) != 2 { try await Task.sleep(for: .milliseconds(2)) }
            }
        }
    }
}
