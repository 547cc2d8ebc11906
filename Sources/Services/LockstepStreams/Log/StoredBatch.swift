import Lockstep

/// The bytes of a ``RecordBatch``, with the times that the retention and a search need.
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

/// The key of a stored batch. It has the batch's end, so the first key above an offset is the key of the batch with that offset.
@Wire
struct BatchKey: Codable, Sendable, Comparable {
    let stream: Int
    let partition: Int
    /// The offset after the last record of the batch.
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
