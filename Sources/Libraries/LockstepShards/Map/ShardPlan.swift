/// The members for which Lockstep has last chosen the number of an actor's shards, and the rule by which it chooses.
///
/// Each shard has an order of its own, and an update of keys in two shards needs a transaction. So the rule takes the fewest shards
/// that give every member the same share: one on three members with three replicas, two on six, and ten on ten.
struct ShardPlan: Codable, Sendable, Equatable {
    /// The number of members.
    var members = 0
    /// The value of ``Hosts/shardsMax``.
    var shardsMax = ShardMap.shardsMax
    /// True if an operator has chosen the present number of shards. Lockstep then only adds shards.
    var isOperatorsChoice = false

    /// The members that host the actor.
    struct Hosts: Equatable {
        let count: Int
        /// The number of replicas that each shard should have.
        let replicas: Int
        /// The least number of pollers of a member. Each poller runs shards of its own.
        let pollers: Int
        /// The number of shards beyond which Lockstep adds none.
        var shardsMax = ShardMap.shardsMax

        /// True if every member has every key.
        var haveAllKeys: Bool { count <= replicas }

        /// The fewest shards whose replicas can be divided evenly among the members and their pollers.
        var evenShards: Int {
            var shards = 1
            while !haveAllKeys, !(shards * replicas).isMultiple(of: count) { shards += 1 }
            return shards * pollers
        }
    }

    /// Returns the number of shards that some members need; nil if the plan stays as it is.
    ///
    /// A failure moves no keys between shards: fewer members get fewer shards only when each of them has all keys.
    ///
    /// - Parameters:
    ///   - present: The number of shards that have slots.
    ///   - groupCount: That number together with the emptied shards. Their replicas are spread like any others, so a growth fills them.
    func shardCount(for hosts: Hosts, present: Int, groupCount: Int) -> Int? {
        guard hosts.count != members || hosts.shardsMax != shardsMax else { return nil }
        return unlimitedCount(for: hosts, present: present, groupCount: groupCount).map {
            min($0, max(hosts.shardsMax, present))
        }
    }

    private func unlimitedCount(for hosts: Hosts, present: Int, groupCount: Int) -> Int? {
        if hosts.haveAllKeys { return isOperatorsChoice ? present : hosts.evenShards }
        guard hosts.count >= members else { return nil }
        // With a shard for each member, the shares differ by one replica in `hosts.replicas` at most.
        if groupCount >= hosts.count * hosts.pollers { return groupCount }
        let even = hosts.evenShards
        return (groupCount + even - 1) / even * even
    }
}
