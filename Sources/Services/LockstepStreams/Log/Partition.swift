import Lockstep

/// The offsets and the size of a partition. The log keeps the batches apart, under their ``BatchKey``.
@Wire
struct Partition: Codable, Sendable {
    /// The first offset that is kept. It may lie inside a batch.
    var start = 0
    /// The offset of the next record.
    var end = 0
    /// The size of the batches that are kept.
    var byteCount = 0
    /// The greatest time of all records so far, in milliseconds since 1970.
    var latestTime = Int.min
}

/// A partition of the stream with a number. A stream that is deleted and created again gets a new number.
@Wire
struct PartitionID: Codable, Sendable, Hashable, Comparable {
    let stream: Int
    let index: Int

    static func < (one: Self, other: Self) -> Bool { (one.stream, one.index) < (other.stream, other.index) }
}
