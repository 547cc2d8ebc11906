/// Reads a group's history as it was at one moment, on any thread. Its store reuses none of the files meanwhile.
package struct HistoryReader: Sendable {
    package var history: GroupHistory
    let disk: any Disk
    let pin: LogStore.Pin
    /// Nil if the reader reads every record from the disk itself.
    var cache: SegmentCache?

    package func open(_ layer: Snapshot.Layer) throws(LogError) -> SnapshotReader {
        try SnapshotReader(layer, on: disk)
    }

    /// Visits the records between two indices, in order.
    ///
    /// - Throws: ``LogError`` behind the last record that can be read, or the error of `body`.
    package func forEachRecord(from first: UInt64, to last: UInt64 = .max, _ body: (LogRecord) throws -> Void) throws {
        let buffer = BlockBuffer()
        var next = first
        var chain = history.snapshots.last { $0.position.index == first }?.position.chain
        for extent in history.extents where next < min(extent.end, last) {
            let end = min(extent.end, last)
            let path = "\(disk.path)/\(extent.segment.file)"
            func visit(_ whole: LogRecord) throws {
                guard !whole.isMark, next < min(whole.end.index, end) else { return }
                let record = whole.clamped(from: next, to: end)
                guard record.start.index == next, chain ?? record.start.chain == record.start.chain, record.isChained
                else { throw LogError.damaged(path, "the chain of entries breaks at index \(next)") }
                try body(record)
                next = record.end.index
                chain = record.end.chain
            }
            if let records = cache?.records(of: history.number, in: extent, from: next) {
                try records.forEach(visit)
                if next >= end { continue }
            }
            // A small window stays in the cache, and lets the first records run while later ones are read.
            var window = extent.bytes.prefix(1 << 19)
            var scanner = try Segment.Scanner(extent.segment, window, on: disk, into: buffer)
            while next < end {
                guard let items = scanner.next(of: history.number) else {
                    guard window.upperBound < extent.bytes.upperBound else {
                        throw LogError.damaged(path, "the batch at byte \(scanner.offset) fails its checksum")
                    }
                    let isTooSmall = scanner.offset - window.lowerBound < window.count / 2
                    window = extent.bytes[scanner.offset...].prefix(isTooSmall ? 2 * window.count : window.count)
                    scanner = try Segment.Scanner(extent.segment, window, on: disk, into: buffer)
                    continue
                }
                for item in items { try visit(item.record) }
            }
        }
        withExtendedLifetime(pin) {}
    }

    /// Visits the same entries as ``forEachRecord(from:to:_:)``, with small records joined.
    package func forEachJoinedRecord(from first: UInt64, to last: UInt64 = .max, _ body: (LogRecord) throws -> Void)
        throws
    {
        var joined: LogRecord?
        try forEachRecord(from: first, to: last) { record in
            guard joined?.join(record) != true else { return }
            try joined.map(body)
            joined = record
        }
        try joined.map(body)
    }

    /// Reads all that a replica would load, and shortens ``history`` to the part that is intact. No file changes.
    ///
    /// - Returns: The damage that was found.
    package mutating func verify() throws -> [LogError] {
        var damage: [LogError] = []
        func isIntact(_ read: () throws -> Void) throws -> Bool {
            do {
                try read()
                return true
            } catch LogError.damaged(let path, let reason) {
                damage.append(.damaged(path, reason))
                return false
            }
        }
        var verdicts: [Snapshot.Layer: Bool] = [:]
        func isSound(_ layer: Snapshot.Layer) throws -> Bool {
            verdicts[layer] = try verdicts[layer] ?? isIntact { try verify(layer) }
            return verdicts[layer] == true
        }
        while try history.snapshots.last?.layers.allSatisfy(isSound) == false { history.removeLastSnapshot() }
        var end = history.snapshots.last?.position ?? LogPosition()
        if !history.snapshots.isEmpty {
            _ = try isIntact {
                try forEachRecord(from: end.index) { end = $0.end }
            }
        }
        if end != history.end {
            history.truncate(to: end)
            history.isDamaged = true
        }
        return damage
    }

    /// Reads all frames of a layer.
    package func verify(_ layer: Snapshot.Layer) throws(LogError) {
        var reader = try open(layer)
        while try reader.next() != nil {}
    }
}
