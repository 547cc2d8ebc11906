import LockstepShards

/// Moves a partition to the shard in which it belongs. The partition serves until only its last batches are left to copy.
///
/// Every step names the topic's revision, so the steps of a mover that was replaced or has stalled are refused.
struct PartitionMove {
    /// The time for which writers wait when they outrun the copy.
    private static let writersPause = Duration.milliseconds(200)

    private let partition: PartitionAddress
    private let streams: Streams

    init(of partition: PartitionAddress, in streams: Streams) {
        self.partition = partition
        self.streams = streams
    }

    /// Returns the index of the partition that has moved; nil if the topic needs no move.
    func run() async throws -> Int? {
        let router = streams.router
        let topic = try await streams.coordinator.beginMove(of: partition, shardCount: router.shards.count)
        guard let move = topic.move else { return nil }
        let moving = PartitionTarget(id: topic[move.index].id, revision: topic.revision)
        let home = topic.homes[move.index]
        let source = try await router.shard(home)
        let target = try await router.shard(move.target)
        try await source.adopt([topic], asShard: home)
        try await target.adopt([topic], asShard: move.target)

        do {
            try await copy(moving, from: source, to: target)
        } catch let error as LockstepError where error.code == .overloaded {
            // The shards then free the copy, and unseal the partition.
            try await streams.coordinator.cancelMove(in: topic.name, revision: topic.revision)
            throw error
        }

        let arrival = try await target.time()
        let moved = try await streams.coordinator.endMove(in: topic.name, revision: topic.revision, after: arrival)
        try await target.adopt([moved], asShard: move.target)
        try await source.adopt([moved], asShard: home)
        return move.index
    }

    private func copy(_ moving: PartitionTarget, from source: StreamShard.Handle, to target: StreamShard.Handle)
        async throws
    {
        var copy: PartitionCopy?
        var first: (offset: Int, end: Int)?
        var pauseEnd = ContinuousClock.now
        while let offset = try await target.receive(copy, of: moving) {
            if copy?.isAtEnd == true {
                try await source.seal(moving)
            } else if let end = copy?.sourceEnd {
                // Writers may add half of what was copied, so the move copies at most twice the partition's size.
                let start = first ?? (offset, end)
                first = start
                if end - start.end > (offset - start.offset) / 2, .now >= pauseEnd {
                    try await source.delayWriters(of: moving, by: Self.writersPause)
                    pauseEnd = .now + Self.writersPause / 2
                }
            }
            copy = try await source.copy(moving, after: offset, from: copy?.nextProducer)
        }
    }
}
