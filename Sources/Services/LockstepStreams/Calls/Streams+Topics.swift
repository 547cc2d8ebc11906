import LockstepShards

extension Streams {
    /// The time for which a change of a topic waits for a shard. A shard that misses the change gets it from its next caller, or from its ``ShardKeeper``.
    private static let noticeTimeout = Duration.seconds(5)

    /// Returns present topics by their names, among them all that have one of `names`.
    package nonisolated(nonsending) func topics(_ names: [String]) async throws -> [String: Topic] {
        try await router.topics(names)
    }

    /// Returns all topics, in the order of their names.
    package func allTopics() async throws -> [Topic] {
        try await router.topics(nil).values.sorted { $0.name < $1.name }
    }

    package func topic(_ name: String) async throws -> Topic {
        guard let topic = try await topics([name])[name] else { throw StreamError.noSuchStream(name) }
        return topic
    }

    /// Returns the topic of a partition. Throws if that topic was deleted, even if a later topic has its name.
    func topic(of partition: PartitionAddress) async throws -> Topic {
        let topic = try await topic(partition.topic)
        guard topic.number == partition.id.stream else { throw StreamError.noSuchStream(topic.name) }
        return topic
    }

    /// Returns a topic, and creates it first if it does not exist.
    package func open(_ name: String, partitions: Int, _ settings: TopicSettings) async throws -> Topic {
        if let present = try await topics([name])[name] { return present }
        do {
            try await create(name, partitions: partitions, settings, isTrial: false)
        } catch StreamError.streamExists {
            // Another caller was faster.
        }
        return try await topic(name)
    }

    package func create(_ name: String, partitions: Int, _ settings: TopicSettings, isTrial: Bool) async throws {
        try await coordinator.create(
            name, partitions: partitions, settings, shardCount: router.shards.count, isTrial: isTrial)
        if !isTrial { try await announce(name) }
    }

    package func grow(_ topic: Topic, to count: Int, isTrial: Bool) async throws {
        try await coordinator.grow(topic[0], to: count, shardCount: router.shards.count, isTrial: isTrial)
        if !isTrial { try await announce(topic.name) }
    }

    /// Changes the settings of a topic. `change` runs again if another change has come in between.
    package nonisolated(nonsending) func configure(
        _ name: String, isTrial: Bool = false, _ change: (inout [String: String]) throws -> Void
    ) async throws {
        try await router.retrying {
            let topic = try await topic(name)
            var own = topic.settings.own
            try change(&own)
            let settings = try TopicSettings(own)
            let beginsCompaction = settings.isCompacted && !topic.settings.isCompacted
            if beginsCompaction, !topic.formerCounts.isEmpty { throw topic.growthWithCompaction }
            if !isTrial { try await coordinator.configure(name, settings, after: topic.revision) }
        }
        if !isTrial { try await announce(name) }
    }

    private func announce(_ name: String) async throws {
        guard let topic = try await topics([name])[name] else { return }
        await tellShards(of: topic) { try await $0.adopt([topic], asShard: $1) }
    }

    func tellShards(of topic: Topic, _ notice: @escaping @Sendable (StreamShard.Handle, Int) async throws -> Void) async
    {
        await concurrently(Array(Set(topic.homes))) {
            try await notice(router.shard($0).within(Self.noticeTimeout), $0)
        }
    }

    /// Returns the replicas of a shard, as this node knows them.
    package func placement(ofShard index: Int) async throws -> GroupStatus.Placement {
        try await router.shard(index).group.status().placement
    }
}
