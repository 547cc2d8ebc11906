import LockstepStorage

/// A part of a partition on its way to another shard.
@Wire
struct PartitionCopy: Codable, Sendable {
    /// The offset up to which the target has the batches.
    let offset: Int
    private(set) var batches: [StoredBatch] = []
    /// True if the source had no further batch.
    private(set) var isAtEnd = true
    /// The source's next offset.
    var sourceEnd = 0
    /// The rest of the partition's state; nil unless this is the last part.
    private(set) var partition: Partition?
    private(set) var producerKeys: [ProducerKey] = []
    private(set) var producers: [Producer] = []

    init(of id: PartitionID, after offset: Int, in stored: SummarizedMap<BatchKey, BatchSummary>) {
        self.offset = offset
        var byteCount = 0
        for batch in stored.values[BatchKey.all(of: id, after: offset)].values {
            isAtEnd = byteCount < LogLimits.copiedBytesMax && batches.count < LogLimits.removalsMax
            guard isAtEnd else { break }
            batches.append(batch)
            byteCount += batch.bytes.count
        }
    }

    mutating func finish(with partition: Partition, _ producers: [(key: ProducerKey, value: Producer)]) {
        self.partition = partition
        producerKeys = producers.map(\.key)
        self.producers = producers.map(\.value)
    }
}
