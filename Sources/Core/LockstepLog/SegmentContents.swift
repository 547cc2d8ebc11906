/// The records of a segment by group, from one pass over its file.
struct SegmentContents {
    private var groups: [UInt64: [(offset: Int, record: LogRecord)]] = [:]
    /// The batches that were read and are intact.
    private var intact = 0..<0
    /// The approximate size in memory.
    private(set) var bytes = 0

    /// Reads the batches of some extents, up to the first damage. A reader that needs more finds that damage itself.
    init(
        _ segment: Segment, _ extents: [GroupHistory.Extent], on disk: any Disk,
        keeping isKept: (_ group: UInt64, LogRecord) -> Bool
    ) {
        // If the segment cannot be opened, the cache stays empty, and the reader meets the error itself.
        self.init(
            extents.span.flatMap { try? Segment.Scanner(segment, $0, on: disk, into: BlockBuffer()) }, keeping: isKept)
    }

    init(_ scanner: Segment.Scanner?, keeping isKept: (_ group: UInt64, LogRecord) -> Bool) {
        guard var scanner else { return }
        let start = scanner.offset
        while let (items, batch) = scanner.nextWithRange() {
            for (group, record) in items where !record.isMark && isKept(group, record) {
                groups[group, default: []].append((batch.lowerBound, record))
                bytes += record.bytes.count + 2 * MemoryLayout<LogRecord>.stride
            }
        }
        intact = start..<scanner.offset
    }

    /// Returns the kept records of a group in an extent; nil unless all of the extent was read.
    func records(of group: UInt64, in extent: GroupHistory.Extent) -> [LogRecord]? {
        guard extent.bytes.clamped(to: intact) == extent.bytes else { return nil }
        return groups[group]?.filter { extent.bytes.contains($0.offset) }.map(\.record)
    }
}
