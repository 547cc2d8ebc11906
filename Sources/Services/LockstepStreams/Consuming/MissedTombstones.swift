/// Finds out whether the compaction has removed a tombstone that a reader needs.
///
/// ``TombstoneExpiry`` waits for committed positions, so two kinds of reader need this check: a reader without a position, and a consumer
/// that resumes at given offsets. A pass of the compaction may have removed a tombstone before that consumer had a position.
struct MissedTombstones {
    /// For each partition, the offset before which a removed tombstone needs no report. A partition has no entry until the reader may know one of its values.
    private var harmlessEnds: [Int: Int]

    init(resumingAt offsets: [Int: Int]) { harmlessEnds = offsets.filter { $0.value > 0 } }

    /// - Parameter offsets: The offsets at which `start` lets the reader begin.
    init(from start: StreamStart, at offsets: [Int: Int]) {
        harmlessEnds =
            switch start {
            case .earliest, .time: [:]
            case .latest: offsets
            case .offsets(let given): Self(resumingAt: given).harmlessEnds
            }
    }

    /// Returns the gap that precedes the batches of a fetch from an offset; nil if the reader has missed no further tombstone.
    mutating func gap(before result: PartitionResult, from offset: Int, in partition: Int) -> Gap? {
        guard let harmlessEnd = harmlessEnds[partition] else {
            // The compacted part has each key once, so a new reader gets no value that a tombstone in that part deletes.
            harmlessEnds[partition] = result.cleaning?.end ?? 0
            return nil
        }
        guard let end = result.cleaning?.endOfRemovedTombstones, end > max(offset, harmlessEnd) else { return nil }
        harmlessEnds[partition] = end
        return Gap(partition: partition, offsets: offset..<offset, reason: .tombstonesExpired)
    }
}
