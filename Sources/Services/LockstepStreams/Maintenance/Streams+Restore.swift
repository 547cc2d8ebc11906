import LockstepShards

extension Streams {
    /// Replaces a topic by the topic of that name in other streams, with its offsets, its settings and the positions of its groups.
    ///
    /// Clients see a topic that was deleted and created again. Transactions that were open in the other streams are aborted later, as
    /// all transactions are that the coordinator does not know.
    ///
    /// - Parameter past: Streams that are at rest.
    package func restore(_ name: String, from past: Streams) async throws {
        let former = try await past.topic(name)
        for number in try await past.coordinator.overview(at: 0).decisions {
            if let decision = try await past.coordinator.decision(number) { try await past.mark(decision) }
        }
        // The present topic goes only when all of the former topic is known to be there.
        for outcome in try await past.offsets(of: former.partitions) { _ = try outcome.get() }
        let positions = try await past.coordinator.positions(inTopic: former.number)
        // The shards learn of the new topic from its first call, and drop the deleted topic at their next survey.
        let topic = try await coordinator.restore(former, positions: positions, shardCount: router.shards.count)
        for (index, home) in former.homes.enumerated() {
            try await copy(former[index].id, from: past.router.shard(home), to: topic[index])
        }
    }

    private func copy(_ original: PartitionID, from source: StreamShard.Handle, to partition: PartitionAddress)
        async throws
    {
        var offset = 0
        var producer: ProducerKey?
        while true {
            let part = try await source.export(original, after: offset, from: producer)
            let outcome = try await router.route([partition]) { shard, _, targets in
                [try await shard.restore(part, of: targets[0])]
            }
            offset = try outcome[0].get().end
            producer = part.nextProducer
            if part.partition != nil { return }
        }
    }
}
