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
    /// The producer with which the next part begins; nil unless this part has some producers, and not the last of them.
    private(set) var nextProducer: ProducerKey?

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

    /// Adds the first of the remaining producers, and the partition's state if no producer is left.
    mutating func add(_ remaining: StoredMap<ProducerKey, Producer>.Entries, finishingWith partition: Partition) {
        for (key, producer) in remaining {
            guard producers.count < LogLimits.removalsMax else { return nextProducer = key }
            producerKeys.append(key)
            producers.append(producer)
        }
        self.partition = partition
    }
}
