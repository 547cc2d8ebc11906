import LockstepStorage

/// The bytes of a ``RecordBatch``, with the times that the retention and a search need.
@Wire
struct StoredBatch: Codable, Sendable {
    var bytes: [UInt8]
    /// The time of the group at which the batch was stored, in milliseconds since 1970.
    let arrival: Int
    /// The partition's ``Partition/latestTime`` after this batch. It never falls, so a search by time is a binary search.
    let latestTime: Int

    /// The transaction that this batch aborts, if the batch is such a marker.
    var aborted: AbortedTransaction?

    // Each row repeats these names.
    private enum CodingKeys: String, CodingKey { case bytes = "b", arrival = "a", latestTime = "t", aborted = "x" }
}

/// The facts about a ``StoredBatch`` for which its records need not be read.
@Wire
struct BatchSummary: Codable, ValueSummary {
    let byteCount: Int
    /// True for the marker of an aborted transaction, and otherwise nil.
    let isAbort: Bool?
    let arrival: Int
    let latestTime: Int

    private enum CodingKeys: String, CodingKey { case byteCount = "n", isAbort = "x", arrival = "a", latestTime = "t" }

    init(of batch: StoredBatch) {
        byteCount = batch.bytes.count
        arrival = batch.arrival
        isAbort = batch.aborted.map { _ in true }
        latestTime = batch.latestTime
    }
}

/// The key of a stored batch. It has the batch's end, so the first key above an offset is the key of the batch with that offset.
@Wire
struct BatchKey: Codable, Sendable, Comparable {
    let stream: Int
    let partition: Int
    /// The offset after the last record of the batch.
    let end: Int

    var id: PartitionID { PartitionID(stream: stream, index: partition) }

    init(_ id: PartitionID, end: Int) {
        stream = id.stream
        partition = id.index
        self.end = end
    }

    /// Returns the keys of the batches of a partition that end after an offset.
    static func all(of id: PartitionID, after offset: Int) -> ClosedRange<BatchKey> {
        BatchKey(id, end: offset + 1)...BatchKey(id, end: .max)
    }

    static func < (one: Self, other: Self) -> Bool {
        (one.stream, one.partition, one.end) < (other.stream, other.partition, other.end)
    }
}

extension BatchKey: StoredKey {
    static var storedKeyForm: String { "BatchKey" }

    func appendStoredKey(to bytes: inout [UInt8]) {
        stream.appendStoredKey(to: &bytes)
        partition.appendStoredKey(to: &bytes)
        end.appendStoredKey(to: &bytes)
    }

    init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let stream = Int(storedKey: &bytes), let partition = Int(storedKey: &bytes),
            let end = Int(storedKey: &bytes)
        else { return nil }
        self.init(PartitionID(stream: stream, index: partition), end: end)
    }
}
