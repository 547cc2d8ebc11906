import Lockstep

/// Decides when the compaction may remove tombstones: their time must be up, and every consumer with a position must have read them.
///
/// A consumer that has read a key's value, and then misses the key's tombstone, would keep that value for ever.
struct TombstoneExpiry {
    /// The longest pause between two queries about one partition, in milliseconds. A stopped consumer can hold many partitions for days.
    private static let pauseMax = 60_000

    private let coordinator: StreamCoordinator.Handle
    /// For each partition in which a consumer was behind, the time until which the coordinator is not asked again.
    private var pauseEnds: [PartitionID: ContinuousClock.Instant] = [:]

    init(asking coordinator: StreamCoordinator.Handle) { self.coordinator = coordinator }

    /// Forgets the pauses that are over, also those of deleted topics.
    mutating func endPauses() { pauseEnds = pauseEnds.filter { .now < $0.value } }

    /// Returns the offset before which the tombstones of a partition may be removed; nil if all of them have to stay.
    ///
    /// - Parameters:
    ///   - lifetime: The topic's `delete.retention.ms`.
    ///   - now: The time of the partition's shard, in milliseconds since 1970.
    mutating func endOfExpiredTombstones(
        in address: PartitionAddress, _ partition: Partition, lifetime: Int, at now: Int
    )
        async throws -> Int?
    {
        let id = address.id
        guard let tombstones = partition.cleaning.tombstones, now - tombstones.time >= lifetime, pauseEnds[id] == nil
        else { return nil }
        // The query spares the coordinator an update for as long as a consumer is behind.
        if try await !coordinator.hasConsumer(before: tombstones.end, in: id),
            try await coordinator.permitRemoval(before: tombstones.end, in: address)
        {
            return tombstones.end
        }
        pauseEnds[id] = .now + .milliseconds(min(lifetime, Self.pauseMax))
        return nil
    }
}
