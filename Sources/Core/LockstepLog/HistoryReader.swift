/// Reads a group's history as it was at one moment, on any thread. Its store reuses none of the files meanwhile.
package struct HistoryReader: Sendable {
    /// The bytes of a segment that are read at once. A small window stays in the processor's cache, and lets the first
    /// records run while later records are read.
    private static let windowBytes = 1 << 19

    package var history: GroupHistory
    let disk: any Disk
    let pin: LogStore.Pin
    /// Nil if the reader reads every record from the disk itself.
    var cache: SegmentCache?

    package func open(_ layer: Snapshot.Layer) throws(LogError) -> SnapshotReader {
        try SnapshotReader(layer, on: disk)
    }

    package func open(_ file: DatabaseFile) throws(LogError) -> DatabaseFile.Reader {
        try DatabaseFile.Reader(file, on: disk)
    }

    /// The store whose files the reader reads.
    package var store: LogStore { pin.store }

    /// Visits the records between two indices, in order.
    ///
    /// - Throws: ``LogError`` after the last record that can be read, or the error of `body`.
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
                let continuesChain = chain == nil || chain == record.start.chain
                guard record.start.index == next, continuesChain, record.isChained else {
                    throw LogError.damaged(path, "the chain of entries breaks at index \(next)")
                }
                try body(record)
                next = record.end.index
                chain = record.end.chain
            }
            if let records = cache?.records(of: history.number, in: extent, from: next) {
                try records.forEach(visit)
                if next >= end { continue }
            }
            var window = extent.bytes.prefix(Self.windowBytes)
            var scanner = try Segment.Scanner(extent.segment, window, on: disk, into: buffer)
            while next < end {
                guard let items = scanner.next(of: history.number) else {
                    guard window.upperBound < extent.bytes.upperBound else {
                        throw LogError.damaged(path, "the batch at byte \(scanner.offset) fails its checksum")
                    }
                    // The window has cut a batch off. If that batch takes most of the window, the next window is larger.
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
        // Snapshots share layers, and each layer is read only once.
        var verdicts: [Snapshot.Layer: Bool] = [:]
        func isLayerIntact(_ layer: Snapshot.Layer) throws -> Bool {
            if let verdict = verdicts[layer] { return verdict }
            let verdict = try isIntact { try verify(layer) }
            verdicts[layer] = verdict
            return verdict
        }
        // The check of the signatures reads all files too, and could not repair the history.
        let readsAllFiles = history.needsScrub == true || history.signedHead != nil
        func isFileIntact(_ file: DatabaseFile) throws -> Bool {
            try isIntact { if readsAllFiles || !file.hasRows { try verify(file) } else { _ = try open(file) } }
        }
        while let last = history.snapshots.last,
            try !last.layers.allSatisfy(isLayerIntact) || !last.databaseFiles.allSatisfy(isFileIntact)
        {
            history.removeLastSnapshot()
        }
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

    /// Reads all of a database file.
    package func verify(_ file: DatabaseFile) throws(LogError) { try file.verify(on: disk) }

    /// Reads all frames of a layer.
    package func verify(_ layer: Snapshot.Layer) throws(LogError) {
        var reader = try open(layer)
        while try reader.next() != nil {}
    }
}
