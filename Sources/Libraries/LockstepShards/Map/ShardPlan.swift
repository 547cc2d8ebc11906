/// The members for which Lockstep has last chosen the number of an actor's shards, and the rule by which it chooses.
///
/// Each shard has an order of its own, and an update of keys in two shards needs a transaction. So the rule takes the fewest shards
/// that give every member the same share: one on three members with three replicas, two on six, and ten on ten.
struct ShardPlan: Codable, Sendable, Equatable {
    /// Nil until Lockstep has chosen a number.
    var hosts: Hosts?
    /// True once an operator has chosen a number. Lockstep then no longer changes it.
    var isOperatorsChoice = false
    /// The reason why the last resize for other members was refused; nil if no such resize is due.
    var refusal: String?

    /// The members that share the actor's keys.
    struct Hosts: Codable, Sendable, Equatable {
        let count: Int
        /// The number of replicas that each shard should have.
        let replicas: Int
        /// The least number of pollers of a member. Each poller runs shards of its own.
        let pollers: Int
        /// The most shards that Lockstep may choose.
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

    /// Returns true if there are fewer members than at the last choice.
    func hasShrunk(to present: Hosts) -> Bool { hosts.map { present.count < $0.count } == true }

    /// Returns the number of shards that some members need; nil if the plan stays as it is.
    ///
    /// Fewer members get fewer shards only when each of them has all keys, so that most failures move no keys between shards.
    ///
    /// - Parameter groupCount: The number of shards, including the emptied ones. Their replicas are spread like any others, so a growth
    ///   fills them.
    func shardCount(for present: Hosts, groupCount: Int) -> Int? {
        guard !isOperatorsChoice, present != hosts else { return nil }
        let even = present.evenShards
        if present.haveAllKeys { return min(even, present.shardsMax) }
        guard !hasShrunk(to: present) else { return nil }
        // With a shard for each member, the shares differ by one replica in `present.replicas` at most.
        let hasEnough = groupCount >= present.count * present.pollers
        return min(hasEnough ? groupCount : (groupCount + even - 1) / even * even, present.shardsMax)
    }
}
