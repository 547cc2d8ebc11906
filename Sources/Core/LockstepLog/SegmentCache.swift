import Synchronization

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
        guard let start = extents.map(\.bytes.lowerBound).min(), let end = extents.map(\.bytes.upperBound).max(),
            var scanner = try? Segment.Scanner(segment, start..<end, on: disk, into: BlockBuffer())
        else { return }
        while case let offset = scanner.offset, let items = scanner.next() {
            for (group, record) in items where !record.isMark && isKept(group, record) {
                groups[group, default: []].append((offset, record))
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

/// Reads each segment once for all groups that have entries after their last snapshots in it.
struct SegmentCache: Sendable {
    let store: LogStore
    let contents: Contents
    let pause: @Sendable () -> Void

    /// The limit of the cache. Further segments are read by each group.
    private static let bytesMax = 256 << 20

    /// The part of the cache that lives as long as the store.
    final class Contents: Sendable {
        fileprivate let state = Mutex(State())

        func forgetIfIdle() {
            state.withLock { if !exchange(&$0.wasUsed, with: false), $0.beingRead.isEmpty { $0 = State() } }
        }
    }

    fileprivate struct State {
        var segments: [Segment: SegmentContents] = [:]
        var beingRead: Set<Segment> = []
        var bytes = 0
        var wasUsed = false
    }

    /// Returns the records of an extent from an index on; nil if the caller has to read them itself.
    func records(of group: UInt64, in extent: GroupHistory.Extent, from index: UInt64) -> [LogRecord]? {
        let segment = extent.segment
        let mustRead = contents.state.withLock {
            $0.wasUsed = true
            return $0.segments[segment] == nil && $0.bytes < Self.bytesMax && $0.beingRead.insert(segment).inserted
        }
        if mustRead {
            let read = read(segment)
            contents.state.withLock { state in
                state.bytes = state.bytes + read.bytes
                state.segments[segment] = read
                state.wasUsed = true
                state.beingRead.remove(segment)
            }
        }
        while contents.state.withLock({ $0.beingRead.contains(segment) }) { pause() }
        let records = contents.state.withLock { $0.segments[segment] }?.records(of: group, in: extent)
        return records?.first?.start.index ?? .max <= index ? records : nil
    }

    private func read(_ segment: Segment) -> SegmentContents {
        var extents = [GroupHistory.Extent]()
        var starts = [UInt64: UInt64]()
        for history in store.manifest.groups.values {
            let start = history.snapshots.last?.position.index ?? 0
            for extent in history.extents where extent.segment == segment && extent.end > start {
                extents.append(extent)
                starts[history.number] = start
            }
        }
        // A group that has a segment to itself gains nothing from a copy in memory.
        return SegmentContents(segment, starts.count > 1 ? extents : [], on: store.disk) { group, record in
            record.end.index > starts[group] ?? .max
        }
    }
}
