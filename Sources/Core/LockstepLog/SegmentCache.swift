import Synchronization

/// Reads each segment once for all groups that have entries after their last snapshots in it.
struct SegmentCache: Sendable {
    let store: LogStore
    let contents: Contents
    let pause: @Sendable () -> Void

    /// The part of the cache that lives as long as the store.
    final class Contents: Sendable {
        /// The most memory that the cache adds to a start. Further segments are read by each group.
        let bytesMax = Atomic(256 << 20)
        fileprivate let state = Mutex(State())

        func forgetIfIdle() {
            state.withLock { state in
                if !state.wasUsed, state.beingRead.isEmpty { state = State() }
                state.wasUsed = false
            }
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
        let mustRead = contents.state.withLock { state in
            state.wasUsed = true
            guard state.segments[segment] == nil, state.bytes < contents.bytesMax.load(ordering: .relaxed) else {
                return false
            }
            // The first reader reads the segment, and later readers wait for it below.
            return state.beingRead.insert(segment).inserted
        }
        if mustRead {
            let read = read(segment)
            contents.state.withLock { state in
                state.bytes += read.bytes
                state.segments[segment] = read
                state.wasUsed = true
                state.beingRead.remove(segment)
            }
        }
        while contents.state.withLock({ $0.beingRead.contains(segment) }) { pause() }
        let cached = contents.state.withLock { $0.segments[segment] }
        // The cache lacks the records before a group's last snapshot.
        guard let records = cached?.records(of: group, in: extent), let first = records.first,
            first.start.index <= index
        else { return nil }
        return records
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
            guard let start = starts[group] else { return false }
            return record.end.index > start
        }
    }
}
