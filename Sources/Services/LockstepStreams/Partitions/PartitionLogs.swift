import LockstepCollections
import LockstepStorage

/// The records and the producers of a shard's partitions. Times are in milliseconds since 1970.
struct PartitionLogs {
    /// The size below which it costs less to read one batch too many than to read all summaries.
    private static let smallBatchBytes = 8 << 10

    var partitions = ReplicatedSortedMap<PartitionID, Partition>()
    fileprivate(set) var batches = SummarizedMap<BatchKey, BatchSummary>()
    /// The aborted transactions, by the keys of their markers.
    fileprivate(set) var aborted = StoredMap<BatchKey, AbortedTransaction>()
    fileprivate(set) var producers = StoredMap<ProducerKey, Producer>()
    /// For some partitions, an offset up to which no batch ends. It only lets a scan skip removed rows, and is not replicated.
    private var trimmedEnds: [PartitionID: Int] = [:]

    // MARK: - Writing

    /// Stores a batch, and returns its offset. A batch that its producer has sent before gets its first offset again.
    ///
    /// - Returns: Also the stored bytes; nil for a repeated batch.
    mutating func append(
        _ append: Append, to id: PartitionID, _ partition: inout Partition, lastEarlierProducer: Int, at now: Int
    ) throws(StreamError) -> (offset: Int, stored: [UInt8]?) {
        let batch = try RecordBatch(append.batch)
        guard batch.recordCount > 0, batch.recordCount == batch.endOffset &- batch.baseOffset else {
            throw .invalidRecord("its offsets have gaps")
        }
        let offset = partition.end
        if batch.producer != nil || append.id != nil {
            let key = ProducerKey(partition: id, number: batch.producer?.producerID, name: append.id?.producer)
            let known = producers[key]
            var producer = known ?? Producer()
            if let first = try note(append, batch, of: &producer, in: partition, lastEarlierProducer, at: now) {
                return (first, nil)
            }
            if let identity = batch.producer { try enter(append.transaction, as: identity, producer, in: &partition) }
            producers[key] = producer
            if known == nil { forgetIdleProducers(of: id, &partition, at: now) }
        }
        partition.latestTime = max(partition.latestTime, batch.maxTimestamp)
        partition.recordsEnd = offset + batch.recordCount
        return (offset, store(append.batch, count: batch.recordCount, in: id, &partition, at: now))
    }

    /// Notes a batch in the sequence of its producer. Returns the offset of a repeated batch.
    private func note(
        _ append: Append, _ batch: RecordBatch, of producer: inout Producer, in partition: Partition,
        _ lastEarlierProducer: Int, at now: Int
    ) throws(StreamError) -> Int? {
        func written(_ sequence: Int) -> Producer.Written {
            .init(sequence: sequence, count: batch.recordCount, offset: partition.end, digest: append.digest)
        }
        if let id = append.id { return try producer.note(written(id.sequence), at: now) }
        // The transactions of Swift have no sequence numbers, because their calls run once.
        guard let identity = batch.producer, identity.baseSequence >= 0 || append.transaction == nil else { return nil }
        let isOld =
            identity.producerID
            <= max(lastEarlierProducer, partition.lastForgottenProducer, partition.restoreTime * 1000)
        let isForeign = identity.producerID > now * 1000 + LogLimits.clockSkewMax
        return try producer.note(
            written(identity.baseSequence), epoch: identity.producerEpoch, mayBeForgotten: isOld || isForeign,
            historyBegan: partition.restoreTime, at: now)
    }

    /// Opens a transaction with its first batch. A batch that comes after its marker is refused, because nothing would end it.
    private func enter(
        _ transaction: Int?, as identity: RecordBatch.ProducerIdentity, _ producer: Producer,
        in partition: inout Partition
    ) throws(StreamError) {
        let open = partition.transactions.first { $0.producer.id == identity.producerID }
        guard open?.number != transaction else { return }
        let lastEnded = producer.lastTransaction ?? partition.lastForgottenTransaction
        guard open == nil, let transaction, transaction > lastEnded else {
            throw .invalidTransaction("the batch is not of the open transaction")
        }
        partition.transactions.append(
            .init(
                number: transaction, producer: ProducerEpoch(id: identity.producerID, epoch: identity.producerEpoch),
                firstOffset: partition.end))
    }

    /// Ends a transaction, unless that has happened. A partition without records of the transaction needs no marker.
    mutating func write(_ marker: Marker, to id: PartitionID, _ partition: inout Partition, at now: Int) {
        let key = ProducerKey(partition: id, number: marker.producer.id)
        let known = producers[key]
        var producer = known ?? Producer()
        producer.lastTransaction = max(
            producer.lastTransaction ?? partition.lastForgottenTransaction, marker.transaction)
        producers[key] = producer
        if known == nil { forgetIdleProducers(of: id, &partition, at: now) }
        guard let index = partition.transactions.firstIndex(where: { $0.number == marker.transaction }) else { return }
        let open = partition.transactions.remove(at: index)
        var abort: AbortedTransaction?
        if !marker.isCommit {
            abort = AbortedTransaction(
                producer: open.producer.id, firstOffset: open.firstOffset, markerOffset: partition.end,
                stableEnd: partition.stableEnd)
            partition.lastAbort = partition.end
        }
        _ = store(
            RecordBatch.marker(of: open.producer, isCommit: marker.isCommit, at: now), count: 1, aborting: abort,
            in: id, &partition, at: now)
    }

    private mutating func store(
        _ batch: [UInt8], count: Int, aborting abort: AbortedTransaction? = nil, in id: PartitionID,
        _ partition: inout Partition, at now: Int
    ) -> [UInt8] {
        var bytes = batch
        bytes.overwrite(RecordBatch.Field.baseOffset, with: partition.end)
        partition.end += count
        partition.cleaning.dirtyBytes += bytes.count
        partition.cleaning.dirtySince = partition.cleaning.dirtySince ?? now
        insert(
            StoredBatch(bytes: bytes, arrival: now, latestTime: partition.latestTime, aborted: abort),
            at: BatchKey(id, end: partition.end), &partition)
        return bytes
    }

    private mutating func insert(_ batch: StoredBatch, at key: BatchKey, _ partition: inout Partition) {
        batches[key] = batch
        if let abort = batch.aborted { aborted[key] = abort }
        partition.byteCount += batch.bytes.count
    }

    private mutating func remove(_ batch: BatchSummary, at key: BatchKey) {
        batches[key] = nil
        if batch.isAbort == true { aborted[key] = nil }
    }

    /// Looks at the next few producers of a partition, and forgets those that have been idle for ``LogLimits/idleTimeMax``.
    ///
    /// Each new producer calls this, so the idle producers go faster than new ones come, and a partition needs no timer for them.
    private mutating func forgetIdleProducers(of id: PartitionID, _ partition: inout Partition, at now: Int) {
        let rest = producers[ProducerKey.all(of: id, from: partition.nextProducerToCheck)]
        let next = Array(rest.prefix(LogLimits.producersPerCheck + 1))
        partition.nextProducerToCheck = next.dropFirst(LogLimits.producersPerCheck).first?.key
        for (key, producer) in next.prefix(LogLimits.producersPerCheck) {
            let isOpen = partition.transactions.contains { $0.producer.id == key.number }
            // A program may repeat a named write after any pause.
            let hasNamedRecords = key.name != nil && producer.endOffset.map { $0 > partition.start } == true
            guard producer.idleSince + LogLimits.idleTimeMax < now, !isOpen, !hasNamedRecords else { continue }
            producers[key] = nil
            if let number = key.number {
                partition.lastForgottenProducer = max(
                    partition.lastForgottenProducer, min(number, producer.idleSince * 1000 + LogLimits.clockSkewMax))
            }
            if let transaction = producer.lastTransaction {
                partition.lastForgottenTransaction = max(partition.lastForgottenTransaction, transaction)
            }
        }
    }

    /// Returns the Kafka producers of a partition for a tool: all that have an open transaction, and the first of the others.
    func describeProducers(of id: PartitionID, _ partition: Partition) -> [ProducerDescription] {
        let first = producers[ProducerKey.numbered(of: id)].prefix(LogLimits.describedProducersMax)
        let numbers = Set(first.compactMap(\.key.number) + partition.transactions.map(\.producer.id))
        return numbers.sorted().compactMap { number in
            producers[ProducerKey(partition: id, number: number)]?.described(
                as: number, with: partition.transactions.first { $0.producer.id == number })
        }
    }

    // MARK: - Removing

    /// Removes some batches and producers of a partition that is gone. Returns true if none are left.
    ///
    /// - Parameter budget: The number of entries that this update may still remove.
    mutating func discard(_ id: PartitionID, budget: inout Int) -> Bool {
        for (key, batch) in batches.summaries[BatchKey.all(of: id, after: trimmedEnds[id] ?? 0)].prefix(budget) {
            remove(batch, at: key)
            trimmedEnds[id] = key.end
            budget -= 1
        }
        for (key, _) in producers[ProducerKey.all(of: id)].prefix(budget) {
            producers[key] = nil
            budget -= 1
        }
        guard budget > 0 else { return false }
        budget -= 1
        trimmedEnds[id] = nil
        return true
    }

    /// Removes the oldest batches of a partition, and returns the time at which the partition needs that again; nil for never.
    ///
    /// - Parameter budget: The number of batches that this update may still remove.
    mutating func trim(
        _ id: PartitionID, _ partition: inout Partition, to retention: Retention, at now: Int, budget: inout Int
    ) -> Int? {
        guard partition.byteCount > 0 else { return nil }
        if let recordsMax = retention.records {
            partition.start = max(partition.start, partition.recordsEnd - max(1, recordsMax))
        }
        for (key, batch) in batches.summaries[BatchKey.all(of: id, after: trimmedEnds[id] ?? 0)] {
            let expiry = retention.age.map { batch.arrival + $0.wholeMilliseconds }
            let hasExpired = expiry.map { $0 <= now } ?? false
            let isBeyondSize = retention.isExceeded(byBytes: partition.byteCount) && key.end < partition.recordsEnd
            guard key.end <= partition.start || isBeyondSize || hasExpired else {
                return expiry.map { max($0, now + LogLimits.expiryInterval) }
            }
            guard budget > 0 else { return now }
            budget -= 1
            remove(batch, at: key)
            trimmedEnds[id] = key.end
            partition.start = max(partition.start, key.end)
            partition.byteCount -= batch.byteCount
            if key.end > partition.cleaning.end { partition.cleaning.dirtyBytes -= batch.byteCount }
        }
        return nil
    }

    /// Replaces batches by their cleaned forms. The batches that the retention has removed meanwhile stay removed.
    mutating func apply(_ range: CleanedRange, to id: PartitionID, _ partition: inout Partition) {
        partition.cleaning.count += 1
        if let end = range.endOfRemovedTombstones { partition.cleaning.endOfRemovedTombstones = end }
        for replacement in range.replacements {
            let key = BatchKey(id, end: replacement.end)
            guard let former = batches.summaries[key] else { continue }
            remove(former, at: key)
            partition.byteCount -= former.byteCount
            guard let bytes = replacement.bytes else { continue }
            insert(
                StoredBatch(bytes: bytes, arrival: former.arrival, latestTime: former.latestTime), at: key, &partition)
        }
        guard let completion = range.completion, (0...partition.end).contains(completion.end) else { return }
        let firstDirty = batches.summaries[BatchKey.all(of: id, after: completion.end)].first?.value
        partition.cleaning.end = completion.end
        partition.cleaning.tombstones = completion.tombstones
        if let indexedEnd = completion.indexedEnd, (0...partition.end).contains(indexedEnd) {
            partition.cleaning.dirtySince =
                batches.summaries[BatchKey.all(of: id, after: indexedEnd)].first?.value.arrival
        }
        partition.cleaning.dirtyBytes =
            firstDirty.map { max($0.byteCount, partition.cleaning.dirtyBytes &- completion.cleanedBytes) } ?? 0
    }

    /// Adds the next part to a partition that arrives from another shard. After the last part, the partition serves.
    mutating func receive(_ copy: PartitionCopy, of id: PartitionID, _ partition: inout Partition) throws {
        for batch in copy.batches {
            partition.end = try RecordBatch(batch.bytes).endOffset
            insert(batch, at: BatchKey(id, end: partition.end), &partition)
        }
        for (key, producer) in zip(copy.producerKeys, copy.producers) {
            // A restored partition has another ID than its original.
            producers[ProducerKey(partition: id, number: key.number, name: key.name)] = producer
        }
        guard let whole = copy.partition else { return }
        // This shard may have batches that the source's retention has removed since.
        let byteCount = exchange(&partition, with: whole).byteCount
        partition.byteCount = byteCount
        partition.phase = .serving
    }

    // MARK: - Reading

    /// Adds the batches of a fetch to its result.
    ///
    /// - Parameter total: The bytes of all fetches of the call so far.
    func read(
        _ fetch: Fetch, _ options: Fetch.Options, of id: PartitionID, _ partition: Partition,
        into result: inout PartitionResult, total: inout Int
    ) {
        let limit = options.isCommitted ? partition.stableEnd : partition.end
        guard fetch.offset < limit else { return }
        let keys = BatchKey(id, end: fetch.offset + 1)...BatchKey(id, end: limit)
        var byteCount = 0
        var batchCount = 0
        var last = keys.lowerBound
        func admit(_ batch: BatchSummary, at key: BatchKey) -> Bool {
            guard batch.arrival <= options.latestArrival else { return false }
            let fits =
                total + batch.byteCount <= min(options.bytesMax, RecordBatch.bytesMax)
                && byteCount + batch.byteCount <= fetch.bytesMax
            // The first batch need not fit, because a reader could not get past it otherwise.
            let isAllowed = total == 0 ? batch.byteCount <= options.batchBytesMax : fits
            guard isAllowed, batchCount < LogLimits.fetchedBatchesMax else {
                result.nextBatchBytes = batch.byteCount
                return false
            }
            total += batch.byteCount
            byteCount += batch.byteCount
            batchCount += 1
            last = key
            return true
        }
        guard let first = batches.summaries[keys].first, admit(first.value, at: first.key) else { return }
        if first.value.byteCount < Self.smallBatchBytes {
            for (key, batch) in batches.values[keys] {
                guard result.batches.isEmpty || admit(BatchSummary(of: batch), at: key) else { break }
                result.batches.append(batch.bytes)
            }
        } else {
            for (key, batch) in batches.summaries[keys].dropFirst() {
                guard admit(batch, at: key) else { break }
            }
            result.batches = batches.values[first.key...last].values.prefix(batchCount).map(\.bytes)
        }
        guard options.isCommitted, partition.lastAbort >= fetch.offset else { return }
        for transaction in aborted[BatchKey.all(of: id, after: fetch.offset)].values {
            if transaction.firstOffset < last.end { result.aborted.append(transaction) }
            if transaction.stableEnd >= last.end { break }
        }
    }

    /// Returns an offset before which all records of a partition are earlier than a time.
    func searchStart(for time: Int, in id: PartitionID, _ partition: Partition) -> Int {
        var low = partition.start
        var high = partition.end
        while low < high, case let middle = (low + high) / 2,
            let (key, batch) = batches.summaries[BatchKey.all(of: id, after: middle)].first
        {
            if batch.latestTime < time { low = key.end } else { high = middle }
        }
        return low
    }
}

// The code that `@Replicated` generates calls the following methods. Each map is a property of its own in a snapshot, because only a
// property can be on disk, or be written as a delta.

extension SchemaBuilder {
    mutating func add<Actor: ReplicatedActor>(
        property name: String, _ logs: @Sendable (isolated Actor) -> PartitionLogs
    ) {
        add(property: "partitions") { (actor: isolated Actor) in logs(actor).partitions }
        add(property: "batches") { (actor: isolated Actor) in logs(actor).batches }
        add(property: "aborted") { (actor: isolated Actor) in logs(actor).aborted }
        add(property: "producers") { (actor: isolated Actor) in logs(actor).producers }
    }
}

extension StateHasher {
    mutating func combine(_ logs: PartitionLogs, named name: String) {
        combine(logs.partitions, named: "partitions")
        combine(logs.batches, named: "batches")
        combine(logs.aborted, named: "aborted")
        combine(logs.producers, named: "producers")
    }
}

extension StateWriter {
    mutating func write(_ logs: PartitionLogs, named name: String) {
        write(logs.partitions, named: "partitions")
        write(logs.batches, named: "batches")
        write(logs.aborted, named: "aborted")
        write(logs.producers, named: "producers")
    }
}

extension StateReader {
    func read(_ name: String, or current: PartitionLogs) throws -> PartitionLogs {
        var logs = PartitionLogs()
        logs.partitions = try read("partitions", or: current.partitions)
        logs.batches = try read("batches", or: current.batches)
        logs.aborted = try read("aborted", or: current.aborted)
        logs.producers = try read("producers", or: current.producers)
        return logs
    }
}
