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
        var retryPause = tuning.growthDelay
        repeat {
            let members = group.members
            let hosts = ShardPlan.Hosts(members, placement, shardsMax: shardsMax)
            if hosts != seen {
                seen = hosts
                seenSince = now()
                isPlanned = false
                retryPause = tuning.growthDelay
            }
            // Without any member for the replicas, the actor is suspended, and no number suits it.
            guard !isPlanned, hosts.count > 0, members.first?.name == node else { continue }
            do {
                isPlanned = try await follow(hosts, unchangedFor: .nanoseconds(now() - seenSince), control)
            } catch {
                guard (error as? LockstepError)?.isTransient != true, !group.hasLeft, !Task.isCancelled else {
                    continue
                }
                group.logger?.error(
                    "the number of an actor's shards cannot follow the members, and is tried again later",
                    metadata: ["group": "\(group.id)", "reason": "\(error)"])
                // The log has the reason in any case, and the next attempt records it again.
                try? await control.map.noteRefusal(because: (error as? LockstepError)?.message ?? "\(error)")
                await sleepUnlessCancelled(for: retryPause)
                retryPause = min(retryPause * 2, tuning.shrinkDelay)
            }
        } while await LocalClock.tick(every: tuning.growthDelay / Self.looksPerDelay)
    }

    /// Resizes the actor for some members, if they have been the same for long enough. Returns false if it is too early.
    private func follow(_ hosts: ShardPlan.Hosts, unchangedFor duration: Duration, _ control: ShardControl)
        async throws -> Bool
    {
        let summary = try await control.summary()
        let plan = summary.plan
        guard let count = plan.shardCount(for: hosts, groupCount: summary.groupCount) else {
            if plan.refusal != nil { try await control.map.noteRefusal(because: nil) }
            return true
        }
        let delay = plan.hasShrunk(to: hosts) ? tuning.shrinkDelay : tuning.growthDelay
        // A new actor has few keys to move, so it does not wait.
        guard duration >= delay || plan.hosts == nil else { return false }
        // A new member may only replace the member that is leaving.
        guard try await !control.map.group.hasLeavingMember() else { return false }
        if count != summary.count || !summary.layout.moves(toShards: count).isEmpty {
            control.map.group.logger?.notice(
                "an actor is about to be resized for its members",
                metadata: ["group": "\(control.map.group.id)", "members": "\(hosts.count)", "shards": "\(count)"])
            try await control.resize(to: count, byOperator: false)
        }
        try await control.map.notePlanned(for: hosts)
        return true
    }
}

extension ShardPlan.Hosts {
    init(_ members: [ClusterView.Member], _ placement: ReplicaPlacement, shardsMax: Int) {
        // A placement without a number of replicas gets one shard for each poller.
        let replicas = placement.plan.replicaCount ?? .max
        // Readers get replicas only while the other members are too few.
        let voters = members.filter { $0.role.mayVote && placement.plan.admits($0) }
        let pollers = voters.map(\.traits.pollers).min() ?? 1
        self.init(count: voters.count, replicas: replicas, pollers: pollers, shardsMax: shardsMax)
    }
}
