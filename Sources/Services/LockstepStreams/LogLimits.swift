/// The limits of a set of streams. They decide what an update does, so all replicas must have the same values. Times are in milliseconds.
enum LogLimits {
    // MARK: - The size of the state that is in the memory of every member

    /// The most streams. One answer describes all streams, and the positions of a group are looked up stream by stream.
    static let streamsMax = 10_000
    /// The most partitions of one stream. One update creates, trims or deletes all of them.
    static let partitionsPerStreamMax = 1024
    /// The most partitions of all streams together. The metadata for a Kafka client lists them all.
    static let partitionsMax = 100_000
    /// The most consumer groups.
    static let groupsMax = 100_000
    /// The most committed positions. Without a limit, clients that invent group names would fill the memory.
    static let positionsMax = 1_000_000
    /// The most actors as consumers. Each of them then has at least eight of the ``actorCallsMax`` calls.
    static let actorsMax = 1000
    /// The most bytes of a transactional ID, and of a consumer group's name, which is part of the key of each position.
    static let groupNameBytesMax = 1000
    /// The most bytes of a position's note, which is the default of Kafka's `offset.metadata.max.bytes`.
    static let noteBytesMax = 4096
    /// The most transactional IDs.
    static let transactionalIDsMax = 100_000
    /// The most transactions that are open or lack their markers. A query for positions goes through all of them.
    static let transactionsMax = 10_000
    /// The most partitions and positions of one transaction, which one update ends.
    static let transactionEntriesMax = 20_000
    /// About the most timers that Lockstep allows a group. The log only names this number in an error.
    static let timersMax = 1_000_000

    // MARK: - The work of one call, for which all other calls of the group wait

    /// The most entries that one update removes. A timer removes the rest.
    static let removalsMax = 2000
    /// The number of producers whose age is checked for each new producer. It must be above 1, so that the checks overtake the new producers.
    static let producersPerCheck = 4
    /// The most producers without an open transaction that a tool gets for one partition.
    static let describedProducersMax = 100
    /// The most batches that a fetch returns for one partition, because tiny batches take long to reach a limit in bytes.
    static let fetchedBatchesMax = 4096
    /// The bytes of batches that one update takes from a move or from the compaction.
    static let copiedBytesMax = 1 << 20
    /// The number of topics and partitions after which a survey of a shard ends.
    static let surveyedEntriesMax = 256
    /// The most partitions that one reading of the gauges visits for the consumers.
    static let gaugedEntriesMax = partitionsMax

    // MARK: - Readers

    /// The most bytes of a batch that travels with its change. Every client that reads the stream gets the change.
    static let publishedBatchBytesMax = 16 << 10
    /// The most calls of all actors together in the outbox. This is below the number at which an outbox slows its group down.
    static let actorCallsMax = 8000
    /// The most calls of one actor in the outbox. That many calls may still arrive after the actor has been removed.
    static let callsPerActorMax = 256
    /// One actor gets no further batch when its calls in the outbox have this many bytes, because they are copies of records.
    static let bytesPerActorMax = 1 << 20

    // MARK: - Timers

    /// The least time between two removals by age, so that batches expire together and not with one update each.
    static let expiryInterval = 1000
    /// The time after which an unused consumer group, transactional ID or producer is removed: seven days, as for the first two in Kafka.
    static let idleTimeMax = 7 * 86_400_000
    /// The precision of the time at which a group was last used. A commit that changes nothing is written only that often.
    static let usePrecision = 3_600_000
    /// The valid timeouts of a transaction, up to the default of Kafka's `transaction.max.timeout.ms`.
    static let transactionTimeouts = 1...900_000
    /// The microseconds by which the times of the coordinator and of a shard differ at most, unless a clock has jumped.
    static let clockSkewMax = 2_000_000
}
