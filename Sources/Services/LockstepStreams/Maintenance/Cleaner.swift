import Lockstep

/// One pass of the compaction over a partition. It finds the last offset of each key among the dirty batches, and then removes the
/// earlier records of these keys, the aborted records, the markers, and the tombstones that have expired.
///
/// The last batch of records that a pass has indexed stays whole and dirty, with the markers after it. Programs that read up to the end offset
/// rely on a record there, because Kafka never compacts its active segment.
struct Cleaner {
    /// 128 bits of SipHash with this process's random key, so that no producer can make two keys collide.
    private struct KeyDigest: Hashable {
        private let halves: SIMD2<Int>

        init(_ key: ArraySlice<UInt8>) {
            var hasher = Hasher()
            key.withUnsafeBytes { hasher.combine(bytes: $0) }
            var other = hasher
            hasher.combine(0)
            other.combine(1)
            halves = [hasher.finalize(), other.finalize()]
        }
    }

    /// The number of keys after which a pass takes no further batch. They need about 25 MB.
    private static let keysMax = 700_000

    private let shard: StreamShard.Handle
    private let target: PartitionTarget
    private let settings: TopicSettings
    private let partition: Partition
    private let now: Int
    /// The offset before which this pass removes the tombstones; nil if it keeps them all.
    private let endOfExpiredTombstones: Int?
    private var lastOffsets: [KeyDigest: Int] = [:]
    /// The offset after the last tombstone that this pass has kept so far.
    private var endOfKeptTombstones: Int?
    /// The offset after the last expired tombstone that this pass has removed so far.
    private var endOfRemovedTombstones: Int?

    init(
        of topic: Topic, _ index: Int, _ partition: Partition, in shard: StreamShard.Handle,
        removingTombstonesBefore end: Int?
    ) {
        endOfExpiredTombstones = end
        self.shard = shard
        self.partition = partition
        target = PartitionTarget(id: topic[index].id, revision: topic.revision)
        settings = topic.settings
        now = shard.group.presentTime.milliseconds
    }

    var isDue: Bool { areDirtyBatchesDue || endOfExpiredTombstones != nil }

    private var firstDirty: Int { max(partition.start, partition.cleaning.end) }

    private var areDirtyBatchesDue: Bool {
        guard let since = partition.cleaning.dirtySince, firstDirty < partition.stableEnd,
            now - since >= settings.compactionLagMin
        else { return false }
        let bytes = partition.cleaning.dirtyBytes
        let fillsSegment = bytes >= settings.segmentBytes || now - since >= settings.segmentAge
        let isWorthwhile = Double(bytes) >= settings.dirtyRatioMin * Double(partition.byteCount)
        return fillsSegment && isWorthwhile || now - since >= settings.compactionLagMax
    }

    mutating func run() async throws {
        var completion =
            areDirtyBatchesDue ? try await indexDirtyBatches() : CleanedRange.Completion(end: firstDirty)
        let end = completion.end
        var range = CleanedRange(count: partition.cleaning.count)
        var offset = partition.start
        while offset < end {
            let batches = try await read(from: offset).filter { $0.batch.endOffset <= end }
            for (batch, isVisible) in batches {
                let cleaned = try batch.filter { try isVisible && keeps(&$0) }
                if cleaned.recordCount == 0 {
                    range.replacements.append(.init(end: batch.endOffset, bytes: nil))
                } else if cleaned.recordCount < batch.recordCount {
                    range.replacements.append(.init(end: batch.endOffset, bytes: cleaned.bytes))
                }
            }
            offset = batches.last?.batch.endOffset ?? end
            guard !range.replacements.isEmpty else { continue }
            range.endOfRemovedTombstones = endOfRemovedTombstones
            try await shard.clean(range, of: target)
            range = CleanedRange(count: range.count + 1)
        }
        let waiting = endOfExpiredTombstones == nil ? partition.cleaning.tombstones : nil
        completion.tombstones = endOfKeptTombstones.map {
            waiting ?? Partition.Tombstones(end: $0, time: shard.group.presentTime.milliseconds)
        }
        range.completion = completion
        try await shard.clean(range, of: target)
    }

    /// Notes the last offset of each key, and returns the part of the partition that this pass cleans.
    private mutating func indexDirtyBatches() async throws -> CleanedRange.Completion {
        var completion = CleanedRange.Completion(end: firstDirty, indexedEnd: firstDirty)
        var end = firstDirty
        var bytes = 0
        while end < partition.stableEnd,
            case let batches = try await read(from: end, arrivedBy: now - settings.compactionLagMin), !batches.isEmpty
        {
            for (batch, isVisible) in batches {
                // A pass cleans at least one batch, however many keys that batch has.
                guard lastOffsets.count < Self.keysMax || completion.end == firstDirty else { return completion }
                if !batch.isMarker {
                    completion.end = max(firstDirty, batch.baseOffset)
                    completion.cleanedBytes = bytes
                }
                end = batch.endOffset
                completion.indexedEnd = end
                bytes += batch.bytes.count
                guard isVisible else { continue }
                // A batch that does not decode replaces no value.
                try? batch.forEachEntry { entry in
                    if let key = try entry.fields.varintBytes() { lastOffsets[KeyDigest(key)] = entry.offset }
                }
            }
        }
        return completion
    }

    private mutating func keeps(_ entry: inout RecordBatch.Entry) throws -> Bool {
        // A record without a key is from before the topic was compacted, and nothing replaces it.
        guard let key = try entry.fields.varintBytes() else { return true }
        if let last = lastOffsets[KeyDigest(key)], last > entry.offset { return false }
        guard try entry.fields.varintBytes() == nil else { return true }
        if let end = endOfExpiredTombstones, entry.offset < end {
            endOfRemovedTombstones = entry.offset + 1
            return false
        }
        endOfKeptTombstones = entry.offset + 1
        return true
    }

    /// Reads stable batches from an offset on, or from the partition's start if the retention has passed that offset.
    private func read(from offset: Int, arrivedBy time: Int = .max) async throws -> [(
        batch: RecordBatch, isVisible: Bool
    )] {
        var options = Fetch.Options(bytesMax: LogLimits.copiedBytesMax, isCommitted: true)
        options.latestArrival = time
        let result = try await shard.fetch([Fetch(from: offset, bytesMax: .max)], options, from: [target])[0]
        guard offset >= result.start else { return try await read(from: result.start, arrivedBy: time) }
        return try result.parsedBatches()
    }
}
