/// A file with records that were copied out of other segments, or received from another member. It has the format of a segment,
/// without free space. The file is deleted unless a history names it before this value is released.
package struct Archive: Sendable {
    /// An extent for each run of records.
    private(set) var extents: [GroupHistory.Extent] = []
    private let pin: LogStore.Pin

    /// Small groups share a batch, since each batch takes whole blocks.
    private static let batchBytes = 1 << 16

    /// Writes consecutive records of a group into a durable file.
    package init(_ records: [LogRecord], of history: GroupHistory, in store: LogStore) throws(LogError) {
        try self.init([records.map { (history.number, $0) }], in: store)
    }

    /// Writes runs into a durable file. Each run has consecutive records of one group, and at least one.
    init(_ runs: [[Segment.Item]], in store: LogStore) throws(LogError) {
        pin = store.pinNewFile(LogStore.archivePrefix)
        var segment = Segment(file: pin.files[0], number: 0, directory: store.manifest.identity)
        let file = try store.disk.open(segment.file, forWriting: true, isDirect: false)
        let buffer = BlockBuffer()
        var rest = runs.enumerated().flatMap { run, items in items.map { (run, $0) } }[...]
        var size = 0
        while !rest.isEmpty {
            var batch = [(run: Int, item: Segment.Item)]()
            var bytes = 0
            while bytes < Self.batchBytes, let (run, item) = rest.popFirst() {
                batch.append((run, item))
                bytes += Segment.size(of: [item])
            }
            let items = batch.map(\.item)
            segment.encode(items, at: size, into: buffer, blockBytes: store.disk.blockBytes)
            try file.write(buffer.bytes, at: size)
            for ((run, item), share) in zip(batch, Segment.shares(of: items, in: buffer.count)) {
                var extent = GroupHistory.Extent(
                    segment: segment, bytes: size..<size + buffer.count, end: item.record.end.index, isClosed: true,
                    ownBytes: share)
                let continuesRun = run < extents.count
                if continuesRun {
                    let earlier = extents.removeLast()
                    extent.bytes = earlier.bytes.lowerBound..<extent.bytes.upperBound
                    extent.ownBytes += earlier.ownBytes
                }
                extents.append(extent)
            }
            size += buffer.count
        }
        try file.sync()
        try store.disk.sync()
        segment.archiveBytes = size
        for place in extents.indices { extents[place].segment = segment }
    }
}

extension LogStore {
    /// Copies the records that are still needed out of the sparse segments, so that quiet groups do not keep those files. It may run
    /// on any thread, and blocks.
    ///
    /// - Parameters:
    ///   - percent: A segment is sparse if less than this part of it is still needed.
    ///   - limit: The greatest number of segments that this call reads.
    /// - Returns: The changes that put the copies in place of the originals.
    package func compact(belowPercent percent: Int = 25, limit: Int = .max) throws(LogError) -> [Change] {
        let (segments, manifest, pin) = pinSparseSegments(belowPercent: percent)
        defer { withExtendedLifetime(pin) {} }
        var changes: [Change] = []
        for segment in segments.prefix(limit) {
            let needed = manifest.groups.sorted { $0.key < $1.key }.flatMap { name, history in
                history.extents.filter { $0.segment == segment }.map { (name: name, history: history, extent: $0) }
            }
            let contents = SegmentContents(segment, needed.map(\.extent), on: disk) { _, _ in true }
            let runs = needed.map { _, history, extent in
                (contents.records(of: history.number, in: extent) ?? []).filter { $0.start.index < extent.end }
                    .map { Segment.Item(history.number, $0.clamped(from: 0, to: extent.end)) }
            }
            guard !runs.contains(where: \.isEmpty) else {
                noteUnreadable(segment)
                continue
            }
            let archive = try Archive(runs, in: self)
            for (place, (name, _, extent)) in needed.enumerated() {
                changes.append((name, { $0.move(extent, to: archive.extents[place]) }))
            }
        }
        return changes
    }
}
