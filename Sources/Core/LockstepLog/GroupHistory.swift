/// The snapshots and entries that a data directory holds of one group. The entries have no gap from the first snapshot on.
package struct GroupHistory: Sendable, Hashable, Codable {
    /// The group's number in the batches of this directory.
    let number: UInt64
    /// The snapshots, oldest first.
    package private(set) var snapshots: [Snapshot] = []
    package internal(set) var extents: [Extent] = []
    package private(set) var outline = LogOutline()
    /// True if entries may be missing that were durable.
    package var isDamaged = false
    /// Bytes that the node keeps with the group.
    package var metadata: [UInt8] = []
    package var signedHead: SignedHead?
    /// The index up to which every holder is known to have had the entries on disk. They may have been answered.
    package private(set) var marked: UInt64 = 0
    /// The index from which entries are kept before the first snapshot, so that other members can catch up; nil if there are none.
    package private(set) var earlyEntriesStart: UInt64?
    /// The index of the oldest snapshot that the group would keep without a recovery window; nil without a window.
    package var retainedIndex: UInt64?
    /// True after a database file could not be read, until a start has read all those files.
    package var needsScrub: Bool?
    /// The database files of a snapshot that has arrived in part. The next transfer need not send them again.
    package var receivedFiles: [DatabaseFile]?
    /// The database files of a snapshot that was given up after damage. They are kept for an operator until the history is repaired.
    package var damagedFiles: [DatabaseFile]?

    /// The batches of a segment that hold consecutive entries of the group.
    package struct Extent: Sendable, Hashable, Codable {
        package internal(set) var segment: Segment
        package internal(set) var bytes: Range<Int>
        /// The index after the last entry that counts.
        package internal(set) var end: UInt64
        /// True if void entries may follow, so that later ones need an extent of their own.
        var isClosed = false
        /// The group's part of ``bytes``, in which other groups have records too.
        package internal(set) var ownBytes: Int
    }

    init(number: UInt64) { self.number = number }

    /// Begins the copy of a history in another directory. The copy has no extents yet.
    init(like original: GroupHistory, number: UInt64, snapshots: [Snapshot]) {
        self.number = number
        self.snapshots = snapshots
        outline = original.outline
        metadata = original.metadata
        signedHead = original.signedHead
    }

    package var end: LogPosition { outline.end }

    /// The names of the files that the history needs.
    package var files: [String] {
        let unused = (receivedFiles ?? []) + (damagedFiles ?? [])
        return snapshots.fileSizes.keys.sorted() + extents.map(\.segment.file) + unused.map(\.file)
    }

    /// Returns the bytes of a snapshot and of all that follows it. A file that several snapshots share counts once.
    package func bytes(from snapshot: Snapshot) -> Int {
        snapshots.drop { $0 != snapshot }.fileSizes.values.reduce(0, +)
            + logBytes(after: snapshot.position.index)
    }

    /// Returns the approximate bytes of the entries after an index.
    package func logBytes(after index: UInt64) -> Int {
        extents.drop { $0.end <= index }.reduce(0) { $0 + $1.ownBytes }
    }

    /// Notes a record that a batch has made durable, and the record's share of the batch.
    mutating func append(_ record: LogRecord, in segment: Segment, at bytes: Range<Int>, share: Int) {
        if record.isMark {
            marked = max(marked, min(record.end.index, end.index))
            return
        }
        outline.extend(to: record.end)
        var extent = Extent(segment: segment, bytes: bytes, end: end.index, ownBytes: share)
        if let last = extents.last, last.segment.number == segment.number, !last.isClosed {
            extent.bytes = last.bytes.lowerBound..<bytes.upperBound
            extent.ownBytes += last.ownBytes
            extents.removeLast()
        }
        extents.append(extent)
    }

    /// Replaces an extent by its copy in an archive, unless the extent was removed meanwhile. It may have become shorter.
    mutating func move(_ extent: Extent, to copy: Extent) {
        let place = extents.firstIndex {
            ($0.segment, $0.bytes) == (extent.segment, extent.bytes) && $0.end <= extent.end
        }
        guard let place else { return }
        let end = extents[place].end
        extents[place] = copy
        extents[place].end = end
    }

    /// Adds a snapshot in place of any at the same or a later position.
    package mutating func add(_ snapshot: Snapshot) {
        snapshots = snapshots.filter { $0.position.index < snapshot.position.index } + [snapshot]
    }

    /// Keeps signed notes. This never moves the signed head back.
    package mutating func add(_ notes: HistorySigner.Notes?) {
        guard let head = notes?.head else { return }
        let signedIndex = signedHead?.position.index ?? 0
        if head.position.index >= signedIndex { signedHead = head }
        if let note = notes?.snapshot, let place = snapshots.lastIndex(where: { $0.position == head.position }) {
            snapshots[place].note = note
        }
    }

    /// Forgets the last snapshot, and keeps its entries.
    package mutating func removeLastSnapshot() { snapshots.removeLast() }

    /// Forgets a snapshot between two other snapshots, and keeps its entries.
    package mutating func removeSnapshot(at place: Int) { snapshots.remove(at: place) }

    /// Forgets everything before a snapshot, except the entries among the last `logBytes` of the log.
    package mutating func removeAll(before snapshot: Snapshot, keepingLogBytes logBytes: Int = 0) {
        var start = earlyEntriesStart ?? snapshots.first?.position.index ?? .max
        var bytes = self.logBytes(after: 0)
        for extent in extents {
            bytes -= extent.ownBytes
            if bytes >= logBytes { start = max(start, extent.end) }
        }
        let keepsEarlyEntries = logBytes > 0 && start < snapshot.position.index
        earlyEntriesStart = keepsEarlyEntries ? start : nil
        snapshots.removeAll { $0.position.index < snapshot.position.index }
        let firstKept = earlyEntriesStart ?? snapshot.position.index
        extents.removeAll { $0.end <= firstKept }
    }

    /// Voids everything after a position.
    package mutating func truncate(to position: LogPosition) {
        snapshots.removeAll { $0.position.index > position.index }
        if snapshots.isEmpty { earlyEntriesStart = nil }
        outline.truncate(to: position)
        marked = min(marked, position.index)
        if let head = signedHead, head.position.index > position.index { signedHead = nil }
        guard let last = extents.firstIndex(where: { $0.end >= position.index }) else { return }
        extents.removeSubrange((last + 1)...)
        extents[last].end = position.index
        extents[last].isClosed = true
    }

    /// Begins anew with snapshots of another log, and with the archives of the entries between those snapshots.
    package mutating func replace(with snapshots: [Snapshot], and archives: [Archive] = [], of other: LogOutline) {
        self.snapshots = snapshots
        receivedFiles = nil
        earlyEntriesStart = nil
        extents = archives.flatMap(\.extents)
        outline = other
        signedHead = nil
        outline.truncate(to: snapshots.last?.position ?? LogPosition())
        marked = min(marked, end.index)
    }

    /// Forgets all snapshots and entries, and keeps the metadata.
    package mutating func removeAll() {
        let former = exchange(&self, with: GroupHistory(number: number))
        metadata = former.metadata
    }

    /// Begins anew at a position of another log. The history cannot be loaded until it has got a snapshot.
    package mutating func begin(at position: LogPosition, of other: LogOutline) {
        self = GroupHistory(number: number)
        outline = other
        outline.truncate(to: position)
    }
}

extension [GroupHistory.Extent] {
    /// The bytes from the first to the last of these extents of one segment; nil if there are none.
    var span: Range<Int>? {
        guard let start = map(\.bytes.lowerBound).min(), let end = map(\.bytes.upperBound).max() else { return nil }
        return start..<end
    }
}
