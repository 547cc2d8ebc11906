import Lockstep

/// The brokers at one moment. The roles of leaders and coordinators only spread the clients.
struct Roster {
    /// At least one broker.
    let running: [BrokerList.Entry]
    /// The brokers that are still listed, without any role.
    let departed: [BrokerList.Entry]
    let failed: [Int]
    /// The number of replicas that each partition should have.
    let replicaCount: Int

    /// The number of replicas with which writes go on.
    var quorum: Int { replicaCount / 2 + 1 }

    /// Chooses a broker by rendezvous hashing, so that only the roles of a broker that has gone move.
    private static func choose(among brokers: [BrokerList.Entry], for name: String, _ index: Int) -> BrokerList.Entry? {
        let role = StableHash.mix(UInt64(Broker.hash(name)), UInt64(index))
        return brokers.max { StableHash.mix(role, UInt64($0.id)) < StableHash.mix(role, UInt64($1.id)) }
    }

    /// Returns the broker that is named as the coordinator of a consumer group or a transactional ID.
    func coordinator(of key: String) -> BrokerList.Entry { Self.choose(among: running, for: key, 0) ?? running[0] }

    /// Describes a partition. Each replica that it lacks is listed as one that is not in sync, which is what alarms look for.
    func describe(_ index: Int, of topic: String, on placement: GroupStatus.Placement?) -> MetadataResponse.Partition {
        let inSync = placement?.replicas.map(Broker.hash) ?? []
        let present = inSync + (placement?.restoring.map(Broker.hash) ?? [])
        // Small numbers stand for nodes whose names are not known.
        let missing = Array(
            (failed.filter { !present.contains($0) } + (0..<replicaCount)).prefix(max(0, replicaCount - present.count)))
        // The replicas take turns as leaders, and keep their turns while one of them is missing.
        let all = (present + missing).sorted()
        let preferred = all.isEmpty ? nil : all[(Broker.hash(topic) + index) % all.count]
        let able = running.filter { inSync.contains($0.id) && placement?.suspension == nil }
        let leader = (able.first { $0.id == preferred } ?? Self.choose(among: able, for: topic, index))?.id
        // Tools take the first replica for the preferred leader.
        let replicas = present.filter { $0 == leader } + present.filter { $0 != leader } + missing
        return .init(
            errorCode: leader == nil ? .leaderNotAvailable : .none, partitionIndex: index, leaderID: leader ?? -1,
            replicaNodes: replicas, isrNodes: inSync, offlineReplicas: missing)
    }
}
