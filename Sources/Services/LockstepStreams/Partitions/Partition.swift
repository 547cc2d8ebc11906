import Lockstep

/// The state of a partition, without its batches and its producers. Times are in milliseconds since 1970.
@Wire
struct Partition: Codable, Sendable {
    enum Phase: Int, Codable, Sendable {
        case serving
        /// The partition is being copied to this shard. Only its end and its size are valid.
        case arriving
        /// The partition takes no calls, while its last batches are copied to another shard.
        case sealed
    }

    /// A transaction that has records in the partition, and no marker yet.
    @Wire
    struct OpenTransaction: Codable, Sendable {
        let number: Int
        let producer: ProducerEpoch
        let firstOffset: Int
    }

    /// The tombstones before an offset, which the compaction has passed by a time.
    @Wire
    struct Tombstones: Codable, Sendable {
        let end: Int
        let time: Int
    }

    /// The progress of the compaction.
    @Wire
    struct Cleaning: Codable, Sendable {
        /// The number of the compaction's updates, by which those of an outdated cleaner are refused.
        var count = 0
        /// The offset before which each key occurs once. The later batches are dirty.
        var end = 0
        var dirtyBytes = 0
        /// The arrival of the first batch that no pass has indexed.
        var dirtySince: Int?
        var tombstones: Tombstones?
        /// The offset after the last tombstone that has expired and is gone.
        var endOfRemovedTombstones: Int?
    }

    var phase = Phase.serving
    /// The time until which writers let a move catch up.
    var writersWaitUntil: Int?
    /// The first offset that is kept. It may lie inside a batch.
    var start = 0
    /// The offset of the next record.
    var end = 0
    /// The offset after the last batch that is no marker.
    var recordsEnd = 0
    /// The size of the batches that are kept.
    var byteCount = 0
    /// The greatest time of all records so far.
    var latestTime = Int.min
    /// The open transactions, in the order of their first offsets.
    var transactions: [OpenTransaction] = []
    /// The offset of the last marker of an aborted transaction.
    var lastAbort = -1
    var cleaning = Cleaning()
    /// The greatest numbers of a producer and of its transaction that were forgotten for their age.
    var lastForgottenProducer = 0
    var lastForgottenTransaction = 0
    /// The producer at which the search for idle producers continues; nil to begin with the first producer.
    var nextProducerToCheck: ProducerKey?
    /// The time of the last restore, which may have lost batches of all earlier producers.
    var restoreTime = 0

    /// The offset before which all transactions have ended.
    var stableEnd: Int { max(start, transactions.first?.firstOffset ?? end) }
}
