import Logging

/// Resizes an actor whose program names no number of shards, when members have come or gone. Only the oldest member acts.
package struct ShardPlanner: Sendable {
    /// The number of looks at the members within the delay of a growth.
    private static let looksPerDelay = 10

    /// The name of this node.
    let node: String
    let placement: ReplicaPlacement
    let shardsMax: Int
    let tuning: ShardTuning

    /// Runs until the task is cancelled.
    func run(_ control: ShardControl) async {
        let group = control.map.group
        var seen: ShardPlan.Hosts?
        var seenSince = now()
        var isPlanned = false
        repeat {
            let members = group.members
            let hosts = ShardPlan.Hosts(members, placement, shardsMax: shardsMax)
            if hosts != seen {
                seen = hosts
                seenSince = now()
                isPlanned = false
            }
            guard !isPlanned, members.first?.name == node else { continue }
            do {
                isPlanned = try await follow(hosts, unchangedFor: .nanoseconds(now() - seenSince), control)
            } catch {
                guard (error as? LockstepError)?.isTransient != true, !group.hasLeft, !Task.isCancelled else {
                    continue
                }
                group.logger?.error(
                    "the number of an actor's shards cannot follow the members, and is tried again later",
                    metadata: ["group": "\(group.id)", "reason": "\(error)"])
                await sleepUnlessCancelled(for: tuning.shrinkDelay)
            }
        } while await sleepUnlessCancelled(for: tuning.growthDelay / Self.looksPerDelay)
    }

    /// Resizes the actor for some members, if they have been the same for long enough. Returns false if it is too early.
    private func follow(_ hosts: ShardPlan.Hosts, unchangedFor duration: Duration, _ control: ShardControl)
        async throws -> Bool
    {
        let summary = try await control.summary()
        let plan = summary.plan
        guard let count = plan.shardCount(for: hosts, present: summary.count, groupCount: summary.groupCount) else {
            return true
        }
        let delay = hosts.count >= plan.members ? tuning.growthDelay : tuning.shrinkDelay
        // A new actor has few keys to move, so it does not wait.
        guard duration >= delay || plan.members == 0 else { return false }
        if count != summary.count || !summary.layout.moves(toShards: count).isEmpty {
            control.map.group.logger?.notice(
                "an actor is resized for its members",
                metadata: ["group": "\(control.map.group.id)", "members": "\(hosts.count)", "shards": "\(count)"])
            try await control.resize(to: count, byOperator: false)
        }
        try await control.map.notePlanned(members: hosts.count, shardsMax: hosts.shardsMax)
        return true
    }
}

extension ShardPlan.Hosts {
    fileprivate init(_ members: [ClusterView.Member], _ placement: ReplicaPlacement, shardsMax: Int) {
        // A placement without a number of replicas gets one shard for each poller.
        let replicas = placement.plan.replicaCount ?? .max
        let pollers = members.map(\.traits.pollers).min() ?? 1
        self.init(count: members.count, replicas: replicas, pollers: pollers, shardsMax: shardsMax)
    }
}
