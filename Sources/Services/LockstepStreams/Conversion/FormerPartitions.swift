import LockstepStorage

/// The records and the producers of a ``StreamLog``.
struct FormerPartitions {
    fileprivate(set) var partitions = ReplicatedMap<PartitionID, FormerPartition>()
    fileprivate(set) var batches = SummarizedMap<BatchKey, BatchSummary>()
    fileprivate(set) var producers = ReplicatedMap<ProducerKey, Producer>()
    /// For some partitions, an offset up to which no batch ends. It only lets a scan skip tombstones, and is not replicated.
    private var trimmedEnds: [PartitionID: Int] = [:]
    /// The last discarded batch of each stream that is being discarded, for the same purpose.
    private var discardedEnds: [Int: BatchKey] = [:]

    mutating func add(_ id: PartitionID) { partitions[id] = FormerPartition() }

    /// Removes a partition, and leaves its batches to ``discardBatches(in:)``.
    mutating func remove(_ id: PartitionID) {
        partitions[id] = nil
        trimmedEnds[id] = nil
    }

    // MARK: - Writing

    /// Stores a batch whose bytes have their offset, and returns the new state of its partition.
    mutating func append(
        _ bytes: [UInt8], _ batch: RecordBatch, to id: PartitionID, _ before: FormerPartition, at now: Int
    )
        -> FormerPartition
    {
        var partition = before
        partition.end += batch.recordCount
        partition.byteCount += bytes.count
        partition.latestTime = max(partition.latestTime, batch.maxTimestamp)
        batches[BatchKey(id, end: partition.end)] = StoredBatch(
            bytes: bytes, arrival: now, latestTime: partition.latestTime)
        partitions[id] = partition
        return partition
    }

    /// Stores a producer. At the limit it forgets and returns the most idle among some producers that are neighbors by their hashes.
    mutating func remember(_ producer: Producer, as key: ProducerKey, random: () -> UInt64) -> ProducerKey? {
        producers[key] = producer
        guard producers.count > LogLimits.producersMax else { return nil }
        let start = Int(random() % UInt64(producers.count - LogLimits.producerSampleSize))
        let sample = (start..<start + LogLimits.producerSampleSize).map { producers[ReplicatedIndex(rank: $0)] }
        guard let idle = sample.min(by: { $0.value.lastActive < $1.value.lastActive })?.key else { return nil }
        producers[idle] = nil
        return idle
    }

    // MARK: - Retention

    mutating func removeBatch(at key: BatchKey) { batches[key] = nil }

    mutating func setStart(of id: PartitionID, to offset: Int) { partitions[id]?.start = offset }

    /// Removes some batches of the removed partitions of one stream, and returns their number.
    mutating func discardBatches(in ids: Range<PartitionID>) -> Int {
        let stream = ids.lowerBound.stream
        let start = discardedEnds[stream] ?? BatchKey(ids.lowerBound, end: 0)
        let range = start..<BatchKey(ids.upperBound, end: 0)
        let keys = Array(batches.summaries[range].keys.prefix(LogLimits.removalsMax))
        for key in keys { batches[key] = nil }
        discardedEnds[stream] = keys.count < LogLimits.removalsMax ? nil : keys.last
        return keys.count
    }

    /// Removes the oldest batches of a partition, and returns the time at which the partition needs that again; nil for never.
    ///
    /// - Parameter budget: The number of batches that this update may still remove.
    mutating func trim(_ id: PartitionID, to retention: Retention, at now: Int, budget: inout Int) -> Int? {
        guard var partition = partitions[id], partition.byteCount > 0 else { return nil }
        defer { partitions[id] = partition }
        if let recordsMax = retention.records { partition.start = max(partition.start, partition.end - recordsMax) }
        for (key, batch) in batches.summaries[BatchKey.all(of: id, after: trimmedEnds[id] ?? 0)] {
            let expiry = retention.age.map { batch.arrival + $0.wholeMilliseconds }
            let hasExpired = expiry.map { $0 <= now } ?? false
            let isBeforeStart = key.end <= partition.start
            let isNewest = key.end == partition.end
            let isBeyondSize = retention.isExceeded(byBytes: partition.byteCount) && !isNewest
            guard isBeforeStart || isBeyondSize || hasExpired else {
                return expiry.map { max($0, now + LogLimits.expiryInterval) }
            }
            guard budget > 0 else { return now }
            budget -= 1
            batches[key] = nil
            trimmedEnds[id] = key.end
            partition.start = max(partition.start, key.end)
            partition.byteCount -= batch.byteCount
        }
        return nil
    }

    // MARK: - Reading

    /// Returns up to `limit` records of one batch from an offset on, or the gap at that offset.
    func deliveries(of id: PartitionID, from offset: Int, limit: Int)
        -> [StreamDelivery]
    {
        guard let partition = partitions[id], offset < partition.end else { return [] }
        guard offset >= partition.start else {

            return [StreamDelivery(.gap(Gap(partition: id.index, offsets: offset..<partition.start, reason: .removed)))]
        }
        guard let stored = batches.values[BatchKey.all(of: id, after: offset)].first?.value else { return [] }
        // The header was parsed before the batch was stored, so parsing it again cannot fail.
        guard let batch = try? RecordBatch(stored.bytes) else { return [] }
        guard !batch.isCompressed else {
            return [
                StreamDelivery(.gap(Gap(partition: id.index, offsets: offset..<batch.endOffset, reason: .compressed)))
            ]
        }
        return Array(batch.deliveries(from: offset, of: id.index).prefix(limit))
    }

}

// The code that `@Replicated` generates calls the following methods. Each map is a property of its own in a snapshot, because only a
// property can be on disk, or be written as a delta.

extension SchemaBuilder {
    mutating func add<Actor: ReplicatedActor>(
        property name: String, _ logs: @Sendable (isolated Actor) -> FormerPartitions
    ) {
        add(property: "partitions") { (actor: isolated Actor) in logs(actor).partitions }
        add(property: "batches") { (actor: isolated Actor) in logs(actor).batches }
        add(property: "producers") { (actor: isolated Actor) in logs(actor).producers }
    }
}

extension StateHasher {
    mutating func combine(_ logs: FormerPartitions, named name: String) {
        combine(logs.partitions, named: "partitions")
        combine(logs.batches, named: "batches")
        combine(logs.producers, named: "producers")
    }
}

extension StateWriter {
    mutating func write(_ logs: FormerPartitions, named name: String) {
        write(logs.partitions, named: "partitions")
        write(logs.batches, named: "batches")
        write(logs.producers, named: "producers")
    }
}

extension StateReader {
    func read(_ name: String, or current: FormerPartitions) throws -> FormerPartitions {
        var logs = FormerPartitions()
        logs.partitions = try read("partitions", or: current.partitions)
        logs.batches = try read("batches", or: current.batches)
        logs.producers = try read("producers", or: current.producers)
        return logs
    }
}
