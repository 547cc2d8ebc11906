import LockstepShards

/// Moves a partition to the shard in which it belongs. The partition serves until only its last batches are left to copy.
///
/// Every step names the topic's revision, so the steps of a mover that was replaced or has stalled are refused.
struct PartitionMove {
    private let partition: PartitionAddress
    private let streams: Streams
    private let former: StreamLog.Handle?

    /// - Parameter former: The group of version 0.1.0, if that is the source.
    init(of partition: PartitionAddress, in streams: Streams, former: StreamLog.Handle? = nil) {
        self.partition = partition
        self.streams = streams
        self.former = former
    }

    func run() async throws {
        let router = streams.router
        let topic = try await streams.coordinator.beginMove(of: partition, shardCount: router.shards.count)
        guard let move = topic.move else { return }
        let moving = PartitionTarget(id: topic[move.index].id, revision: topic.revision)
        let home = topic.homes[move.index]
        let source = home == Topic.formerGroup ? nil : try await router.shard(home)
        let target = try await router.shard(move.target)
        try await source?.adopt([topic], asShard: home)
        try await target.adopt([topic], asShard: move.target)

        var copy: PartitionCopy?
        while let offset = try await copy?.isSealed == false
            ? target.receive(copy, of: moving) : target.receiveLast(copy, of: moving)
        {
            if copy?.isAtEnd == true { try await source?.seal(moving) }
            if let source {
                copy = try await source.copy(moving, after: offset)
            } else if let former {
                copy = try await former.copy(moving.id, after: offset)
            } else {
                throw Retry.later
            }
        }

        let arrival = try await target.time()
        let moved = try await streams.coordinator.endMove(in: topic.name, revision: topic.revision, after: arrival)
        try await target.adopt([moved], asShard: move.target)
        try await source?.adopt([moved], asShard: home)
    }
}
