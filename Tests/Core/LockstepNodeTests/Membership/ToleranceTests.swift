import Testing

@testable import Lockstep
@testable import LockstepFixtures

@Suite("The failures that a cluster tolerates", .timeLimit(.minutes(1)))
struct ToleranceTests {
    @Test("The status gives the least tolerance of the view and of the groups, and names the group")
    func leastOfAll() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abcde")
            func tolerance(
                hosting group: GroupID, _ placement: ReplicaPlacement, _ options: GroupOptions = GroupOptions()
            )
                async throws -> String?
            {
                var diaries: [Diary.Handle] = []
                for node in nodes {
                    diaries.append(
                        try await node.host(group, placement: placement, options: options) { Diary(actorSystem: $0) })
                }
                try await diaries[0].add(1)
                return try await nodes[0].status.tolerance?.description
            }
            #expect(try await tolerance(hosting: "wide", .replicas(3, atLeast: 1)) == "2 more failures")
            #expect(
                try await tolerance(hosting: "durable", .replicas(3, atLeast: 1), DurableCluster.options)
                    == "1 more failure, limited by the group \"durable\"")
            #expect(
                try await tolerance(hosting: "single", .replicas(1))
                    == "no more failures, limited by the group \"single\"")
            #expect(
                try await tolerance(hosting: "all", .everyone(atLeast: 5))
                    == "no more failures, limited by the group \"all\"")
        }
    }
}
