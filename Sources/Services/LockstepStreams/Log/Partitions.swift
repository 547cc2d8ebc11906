import Lockstep

/// A partition of the stream with a number. A stream that is deleted and created again gets a new number.
@Wire
struct PartitionID: Codable, Sendable, Hashable, Comparable {
    let stream: Int
    let index: Int

    static func < (one: Self, other: Self) -> Bool { (one.stream, one.index) < (other.stream, other.index) }
}

/// A partition, as callers name it.
@Wire
package struct PartitionName: Codable, Sendable, Hashable {
    package let stream: String
    package let index: Int

    package init(_ stream: String, _ index: Int) {
        self.stream = stream
        self.index = index
    }
}

@Wire
struct Partition: Codable, Sendable {
    /// The first offset that is kept. It may lie inside a batch.
    var start = 0
    /// The offset of the next record.
    var end = 0
    var byteCount = 0
    /// The greatest time of all records so far, in milliseconds since 1970.
    var latestTime = Int.min
}

/// The place of a batch. The first key after an offset is that of the batch that has the offset.
@Wire
struct BatchKey: Codable, Sendable, Comparable {
    let stream: Int
    let partition: Int
    let end: Int

    init(_ id: PartitionID, end: Int) {
        stream = id.stream
        partition = id.index
        self.end = end
    }

    static func < (one: Self, other: Self) -> Bool {
        (one.stream, one.partition, one.end) < (other.stream, other.partition, other.end)
    }
}

@Wire
struct StoredBatch: Codable, Sendable {
    let bytes: [UInt8]
    /// The time of the group at which the batch was stored, in milliseconds since 1970.
    let arrival: Int
    /// The partition's ``Partition/latestTime`` after this batch. It never falls, so a search by time is a binary search.
    let latestTime: Int

    // Each snapshot repeats these names for every batch.
    private enum CodingKeys: String, CodingKey { case bytes = "b", arrival = "a", latestTime = "t" }
}

/// A request to store a batch.
@Wire
package struct Append: Codable, Sendable {
    let partition: PartitionName
    let batch: [UInt8]
    /// The identity that a Swift producer has given to the batch. A Kafka producer writes its identity into the batch.
    var id: WriteID?
    /// The number that the stream must have; nil for any stream of its name.
    var stream: Int?

    package init(_ batch: [UInt8], to partition: PartitionName) {
        self.batch = batch
        self.partition = partition
    }
}

/// A request for the batches from an offset on.
@Wire
package struct Fetch: Codable, Sendable {
    package let partition: PartitionName
    let offset: Int
    /// The limit of the result. The first batch of a call is returned even if it is larger.
    let bytesMax: Int

    package init(_ partition: PartitionName, from offset: Int, bytesMax: Int) {
        self.partition = partition
        self.offset = offset
        self.bytesMax = bytesMax
    }
}

/// The result of a request for one partition.
@Wire
package struct PartitionResult: Codable, Sendable {
    package var error: StreamError?
    /// The number of the partition's stream.
    var stream = 0
    /// The first offset that the partition keeps, and the offset of its next record.
    package var start = -1
    package var end = -1
    /// The first offset of an appended batch, or the offset that a search or a committed position has; otherwise −1.
    package var offset = -1
    /// The time of the record that a search has found; otherwise −1.
    package var time = -1
    /// The batches of a fetch, or the note of a committed position.
    package var bytes: [UInt8] = []

    package init(error: StreamError? = nil) { self.error = error }
}
