import LockstepFabric
import LockstepTesting
import Testing

@testable import Lockstep
@testable import LockstepCluster
@testable import LockstepEngine
@_spi(Services) @testable import LockstepShards

@Replicated(key: Int.self)
private distributed actor Counter {
    private var count = 0

    distributed func add() -> Int {
        count += 1
        return count
    }
}

@Suite("The number of shards that Lockstep chooses", .timeLimit(.minutes(2)))
struct ShardPlanTests {
    /// Returns the number of shards after each of some numbers of members.
    private func shardCounts(for members: [Int], pollers: Int = 1, chosen: Int? = nil) -> [Int] {
        var plan = ShardPlan(isOperatorsChoice: chosen != nil)
        var present = chosen ?? 1
        var groupCount = present
        return members.map { count in
            let hosts = ShardPlan.Hosts(count: count, replicas: 3, pollers: pollers)
            if let next = plan.shardCount(for: hosts, groupCount: groupCount) {
                present = next
                groupCount = max(groupCount, next)
                plan.hosts = hosts
            }
            return present
        }
    }

    @Test("An actor gets the fewest shards that give each member and each poller the same share")
    func fewest() {
        #expect((1...10).map { shardCounts(for: [$0])[0] } == [1, 1, 1, 4, 5, 2, 7, 8, 3, 10])
        #expect(shardCounts(for: [3, 6, 9, 10, 12]) == [1, 2, 3, 10, 12])
        #expect(shardCounts(for: [3, 6], pollers: 2) == [2, 4])
    }

    @Test("Members that fail and return move no keys, and no history gives more shards than members")
    func failures() {
        #expect(shardCounts(for: [9, 8, 5, 9]) == [3, 3, 3, 3])
        let members = (0..<1000).map { _ in Int.random(in: 1...12) }
        #expect(shardCounts(for: members).allSatisfy { $0 <= 12 })
    }

    @Test(
        "Three members have one shard again after a fourth has replaced one of them, unless an operator has chosen a number"
    )
    func replacement() {
        #expect(shardCounts(for: [3, 4, 3]) == [1, 4, 1])
        #expect(shardCounts(for: [3, 4, 3], chosen: 8) == [8, 8, 8])
        #expect(shardCounts(for: [4, 3, 4, 5], chosen: 1) == [1, 1, 1, 1])
    }

    @Test("The same members get another number of shards when their limit or their pollers change")
    func settings() {
        let plan = ShardPlan(hosts: ShardPlan.Hosts(count: 6, replicas: 3, pollers: 1, shardsMax: 3))
        func count(pollers: Int, limit: Int) -> Int? {
            plan.shardCount(
                for: ShardPlan.Hosts(count: 6, replicas: 3, pollers: pollers, shardsMax: limit), groupCount: 2)
        }
        #expect(count(pollers: 1, limit: 3) == nil)
        #expect(count(pollers: 1, limit: 1) == 1)
        #expect(count(pollers: 2, limit: 3) == 3)
        #expect(count(pollers: 2, limit: 12) == 4)
    }

    @Test("A reader gets no replicas, so it does not count as a member that shares the keys")
    func reader() {
        let members = [NodeRole.member, .member, .member, .reader].enumerated().map { rank, role in
            ClusterView.Member(
                name: "n\(rank)", rank: rank, incarnation: UInt64(rank), processID: 1, traits: NodeTraits(role, [:]),
                regionSize: 1 << 20, peer: Peer(rank))
        }
        #expect(ShardPlan.Hosts(members, .replicas(3), shardsMax: 8).evenShards == 1)
    }

    private func host(on node: Node) async throws -> Counter.Sharded {
        var tuning = ShardTuning()
        tuning.growthDelay = .milliseconds(200)
        tuning.shrinkDelay = .milliseconds(500)
        return try await node.host(
            "counters", shards: .automatic, placement: .replicas(3, atLeast: 1), options: GroupOptions(),
            tuning: tuning,
            performing: { _, _ in }
        ) { Counter(actorSystem: $0) }
    }

    /// Returns the number of slots of which each member has a replica.
    private func shares(of counters: Counter.Sharded) async throws -> [String: Int] {
        let layout = try await counters.shards.layout
        var shares: [String: Int] = [:]
        for (slots, shard) in layout {
            for member in try await counters.shards.shard(shard).group.members {
                shares[member.name, default: 0] += slots.count
            }
        }
        return shares
    }

    /// Runs a test on a cluster that it may add nodes to, and ends these nodes whatever the test does.
    private func withGrowingCluster(of count: Int, _ test: (inout [Node]) async throws -> Void) async throws {
        try await withCluster(of: count) { founders in
            var nodes = founders
            var failure: (any Error)?
            do { try await test(&nodes) } catch { failure = error }
            for node in nodes.dropFirst(founders.count) { await node.leave() }
            if let failure { throw failure }
        }
    }

    private func addNode(to nodes: inout [Node]) async throws {
        var configuration = nodes[0].configuration
        configuration.name = "further-\(nodes.count)"
        nodes.append(try await Node.join(configuration, logger: nodes[0].logger))
        _ = try await host(on: nodes[nodes.count - 1])
    }

    /// Lets further nodes join or the last nodes leave, while each key is counted. Returns when each node has an equal share.
    private func change(
        _ nodes: inout [Node], to count: Int, shards: Int, _ counters: Counter.Sharded, _ rounds: inout Int
    )
        async throws
    {
        while nodes.count > count { await nodes.removeLast().leave() }
        while nodes.count < count { try await addNode(to: &nodes) }
        let share = Slot.count * 3 / count
        while true {
            rounds += 1
            for key in 0..<20 { #expect(try await counters[key].add() == rounds) }
            let shares = try await shares(of: counters)
            let isEven = shares.count == count && shares.values.allSatisfy { abs($0 - share) <= 3 }
            if isEven, try await Set(counters.shards.layout.map(\.shard)).count == shards { return }
        }
    }

    private func follow(_ steps: [(members: Int, shards: Int)]) async throws {
        try await withGrowingCluster(of: steps[0].members) { nodes in
            var handles: [Counter.Sharded] = []
            for node in nodes { handles.append(try await host(on: node)) }
            var rounds = 0
            for step in steps { try await change(&nodes, to: step.members, shards: step.shards, handles[0], &rounds) }
        }
    }

    @Test("Nine members have equal shares of the keys, and a tenth member takes its share while calls continue")
    func growth() async throws { try await follow([(9, 3), (10, 10)]) }

    @Test("The keys of three members are in one shard, before and after a fourth member has had a share")
    func shrinking() async throws { try await follow([(3, 1), (4, 4), (3, 1)]) }

    @Test("A member that joins while another is leaving adds no shard")
    func joinDuringDeparture() async throws {
        try await withGrowingCluster(of: 3) { nodes in
            var handles: [Counter.Sharded] = []
            for node in nodes { handles.append(try await host(on: node)) }
            let shards = handles[0].shards
            try await shards.groups.withControl(within: Duration.seconds(30).nanoseconds) { control in
                while try await control.summary().plan.hosts?.count != 3 {
                    try await Task.sleep(for: .milliseconds(10))
                }
            }
            // The member stays, as it does during a long transfer of its replicas.
            nodes[2].lifecycle.incarnation.registry.pollers.first.run { $0.announce(.leaving) }
            let group = try await shards.shard(0).group
            while try await !group.hasLeavingMember() { try await Task.sleep(for: .milliseconds(10)) }

            try await addNode(to: &nodes)
            // This is ten times the delay after which the actor would grow.
            try await Task.sleep(for: .seconds(2))
            #expect(try await shards.groupCount == 1)
        }
    }
}
