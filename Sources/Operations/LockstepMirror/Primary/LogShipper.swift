import DequeModule
import Lockstep
import LockstepLog

/// Turns the committed entries and the snapshots of a member's groups into messages for one connection with the mirror.
///
/// It keeps no entry from being freed. So a slow mirror loses its place in a log, and begins again from a later snapshot.
final class LogShipper {
    /// The bytes of entries after which a batch ends, so that a report never waits long behind entries.
    private static let batchBytes = 256 << 10
    /// The bytes after which one read of the disk ends. It is larger than a batch, because each read opens files.
    private static let readBytes = 4 << 20
    /// The bytes of a snapshot in one batch: as many as of entries, so that both get half of a full link.
    private static let snapshotBytes = 256 << 10
    /// The bytes that are charged for the end of a layer, because the mirror syncs a file for each layer.
    private static let layerEndBytes = snapshotBytes / 16
    /// The number of bytes of skipped frames that are charged as one byte. They cost a read, but no room on the link.
    private static let skippedBytesPerByte = 16

    /// The place of one stream in its group's log.
    private final class Cursor {
        let group: String
        var log: HeldLog
        /// The index of the last entry that was sent.
        var index: UInt64
        /// The metadata that was sent last.
        var metadata: [UInt8] = []
        /// The least index of the snapshot that the mirror waits for; nil if it waits for none.
        var wantedSnapshot: UInt64?
        /// The part of a snapshot that the mirror has from an earlier connection.
        var progress: SnapshotProgress?
        /// True while the stream is in the shipper's queue.
        var isQueued = false
        /// True if the next entries are no longer in memory.
        var readsDisk = false

        init(_ group: String, _ log: HeldLog, at index: UInt64) {
            self.group = group
            self.log = log
            self.index = index
        }

        deinit { log.observe(nil) }

        /// Returns true if the mirror waits for such a snapshot, and has been sent the entries up to that snapshot.
        func wants(_ snapshot: Snapshot) -> Bool {
            guard let wantedSnapshot else { return false }
            return snapshot.position.index >= wantedSnapshot && snapshot.position.index <= index
        }
    }

    private struct OutgoingSnapshot {
        let stream: StreamID
        /// The number of next frames that the mirror has already, and that are skipped.
        var knownFrames: Int
        /// The approximate bytes that are still to be read.
        var bytesLeft: Int
        /// The open files, which stay readable when the node deletes them.
        var layers: Deque<SnapshotReader>
        /// The database files are too many to be opened at once, so a reader keeps them.
        var databaseFiles: ArraySlice<DatabaseFile>
        let database: HistoryReader
        var openDatabaseFile: DatabaseFile.Reader?

        /// Returns the next frame; nil at the end of a file.
        mutating func next() throws -> [UInt8]? {
            if openDatabaseFile == nil { openDatabaseFile = try databaseFiles.popFirst().map(database.open) }
            if let frame = try openDatabaseFile == nil ? layers[0].next() : openDatabaseFile?.next() { return frame }
            if openDatabaseFile.take() == nil { layers.removeFirst() }
            return nil
        }
    }

    private enum Interruption: Error {
        /// One read of the disk has reached its limit.
        case enoughRead
        /// The node has freed the next entries. The mirror follows again, and then begins from a snapshot.
        case entriesFreed
    }

    private let node: any PrimaryNode
    private let recent = RecentRecords()
    /// The logs that the last survey has found this member to hold, by group.
    private var held: [String: HeldLog] = [:]
    private var cursors: [StreamID: Cursor] = [:]
    /// The streams that may have entries to send, in turn.
    private var queue: Deque<StreamID> = []
    /// The messages about streams that begin or end, which go first in the next batch.
    private var notices: [MemberMessage] = []
    private var snapshot: OutgoingSnapshot?
    /// The time of the next search for a snapshot that the mirror waits for.
    private var searchAt: Int64 = 0

    init(_ node: any PrimaryNode) { self.node = node }

    /// The approximate bytes of the entries and the snapshots that are still to be sent.
    var backlogBytes: Int {
        let groups = node.manifest.groups
        var entryBytesOnDisk = 0
        var snapshotBytes = max(0, snapshot?.bytesLeft ?? 0)
        for cursor in cursors.values {
            guard let history = groups[cursor.group] else { continue }
            if cursor.readsDisk { entryBytesOnDisk += history.logBytes(after: cursor.index) }
            if let wanted = cursor.wantedSnapshot, let last = history.snapshots.last, last.position.index >= wanted {
                snapshotBytes += last.bytes
            }
        }
        // The entries in memory are on the disk too, so the two sizes are not added.
        return max(recent.bytes, entryBytesOnDisk) + snapshotBytes
    }

    // MARK: - Streams

    /// Takes the ends of the logs from a survey.
    func note(_ held: [String: HeldLog]) {
        self.held = held
        for (stream, cursor) in cursors {
            guard !cursor.log.hasEnded else {
                drop(stream)
                continue
            }
            if let log = held[cursor.group], log.isOfOneSession(with: cursor.log) { cursor.log = log }
            enqueue(stream, cursor)
        }
    }

    private func enqueue(_ stream: StreamID, _ cursor: Cursor) {
        guard cursor.index < cursor.log.committed, !cursor.isQueued else { return }
        cursor.isQueued = true
        queue.append(stream)
    }

    /// Begins a stream after the end of the mirror's log, or at the last snapshot if this member cannot continue that log.
    func follow(_ group: String, after outline: LogOutline?, as stream: StreamID) {
        guard let log = held[group], !log.hasEnded else { return notices.append(.dropped(stream)) }
        let history = log.reader.history
        guard let first = log.firstTrustedIndex(of: history),
            let last = history.snapshots.last(where: { $0.position.index <= log.committed }),
            first <= last.position.index
        else { return notices.append(.dropped(stream)) }
        if let outline, history.outline.lacksAny(ofFirst: outline.end.index, of: outline) {
            return notices.append(.diverged(stream))
        }

        let start: LogPosition
        if let outline, outline.end.index >= first {
            start = outline.end
        } else {
            start = last.position
            notices.append(.begin(stream, start, history.outline))
        }
        let cursor = Cursor(group, log, at: start.index)
        cursors[stream] = cursor
        cursor.readsDisk = cursor.index < log.committed
        cursor.metadata = history.metadata
        notices.append(.metadata(stream, history.metadata))
        recent.open(stream)
        log.observe { [recent] in recent.append($0, to: stream) }
        enqueue(stream, cursor)
    }

    func remove(_ stream: StreamID) {
        cursors[stream] = nil
        recent.close(stream)
        if snapshot?.stream == stream { snapshot = nil }
    }

    private func drop(_ stream: StreamID, after error: (any Error)? = nil) {
        if let error = error as? LogError, case .damaged = error { cursors[stream]?.log.noteDamage(error) }
        remove(stream)
        notices.append(.dropped(stream))
    }

    func wantSnapshot(of stream: StreamID, from index: UInt64, resuming progress: SnapshotProgress?) {
        cursors[stream]?.wantedSnapshot = index
        cursors[stream]?.progress = progress
        searchAt = 0
    }

    // MARK: - Sending

    /// Returns the next messages. Entries and a snapshot share the link, so that neither waits for the other.
    func nextBatch() -> [MemberMessage] {
        var batch = exchange(&notices, with: [])
        var bytes = 0
        let groups = node.manifest.groups
        for _ in queue.indices where bytes < Self.batchBytes {
            guard let stream = queue.popFirst(), let cursor = cursors[stream] else { continue }
            cursor.isQueued = false
            // The metadata comes first, because it names the entries that a new term skips.
            if let metadata = groups[cursor.group]?.metadata, metadata != cursor.metadata {
                cursor.metadata = metadata
                batch.append(.metadata(stream, metadata))
            }
            do {
                let records = try nextRecords(of: stream, cursor)
                batch += records.map { .record(stream, start: $0.start, end: $0.end, $0.bytes) }
                bytes += records.reduce(0) { $0 + $1.bytes.count }
                if !records.isEmpty { enqueue(stream, cursor) }
            } catch {
                drop(stream, after: error)
            }
        }
        return batch + nextFrames()
    }

    /// Returns the next committed entries of a stream, and moves its cursor past them. They come from memory if possible.
    private func nextRecords(of stream: StreamID, _ cursor: Cursor) throws -> [LogRecord] {
        var records: [LogRecord] = []
        var bytes = 0
        func add(_ record: LogRecord) {
            records.append(joining: record)
            bytes += record.bytes.count
            cursor.index = record.end.index
        }

        while bytes < Self.batchBytes,
            let record = recent.take(from: stream, after: cursor.index, upTo: cursor.log.committed)
        {
            add(record)
        }

        // The disk is read only up to the first entry that is in memory.
        let end = min(cursor.log.committed, recent.start(of: stream) ?? .max)
        cursor.readsDisk = records.isEmpty && cursor.index < end
        guard cursor.readsDisk else { return records }
        let reader = cursor.log.reader
        let oldest = reader.history.earlyEntriesStart ?? reader.history.snapshots.first?.position.index
        guard let oldest, oldest <= cursor.index else {
            throw Interruption.entriesFreed
        }
        do {
            try reader.forEachRecord(from: cursor.index, to: end) { record in
                add(record)
                if bytes >= Self.readBytes { throw Interruption.enoughRead }
            }
        } catch Interruption.enoughRead {
            // The next call goes on at the cursor.
        }
        cursor.readsDisk = cursor.index < end
        return records
    }

    // MARK: - Snapshots

    /// Returns the next parts of the snapshots that the mirror waits for. One snapshot is sent after another.
    private func nextFrames() -> [MemberMessage] {
        var messages: [MemberMessage] = []
        var bytes = 0
        while bytes < Self.snapshotBytes {
            if snapshot == nil, let beginning = beginWantedSnapshot() { messages.append(beginning) }
            guard var outgoing = snapshot else { break }
            do {
                bytes += try readFrame(of: &outgoing, into: &messages)
                snapshot = outgoing.layers.isEmpty ? nil : outgoing
            } catch {
                drop(outgoing.stream, after: error)
            }
        }
        return messages
    }

    /// Reads the next frame of a snapshot, or the end of a layer. Returns the bytes that are charged to the batch.
    private func readFrame(of outgoing: inout OutgoingSnapshot, into messages: inout [MemberMessage]) throws -> Int {
        guard let frame = try outgoing.next() else {
            messages.append(.layerEnd)
            return Self.layerEndBytes
        }
        outgoing.bytesLeft -= frame.count
        if outgoing.knownFrames > 0 {
            outgoing.knownFrames -= 1
            return frame.count / Self.skippedBytesPerByte
        }
        messages.append(.frame(frame))
        return frame.count
    }

    /// Opens a snapshot that the mirror waits for, and returns the message that announces it; nil if there is none.
    private func beginWantedSnapshot() -> MemberMessage? {
        guard now() >= searchAt else { return nil }
        let groups = node.manifest.groups
        for (stream, cursor) in cursors where cursor.wantedSnapshot != nil {
            // The manifest is asked first, because a reader costs more.
            guard let history = groups[cursor.group], history.snapshots.contains(where: cursor.wants) else { continue }
            do {
                if let beginning = try openSnapshot(of: stream, cursor) { return beginning }
            } catch {
                drop(stream, after: error)
            }
        }
        searchAt = now() + Timing.tick
        return nil
    }

    /// Opens the snapshot of which the mirror has a part, if this member still has it, and otherwise the latest snapshot.
    private func openSnapshot(of stream: StreamID, _ cursor: Cursor) throws -> MemberMessage? {
        let reader = cursor.log.reader
        let wanted = reader.history.snapshots.filter(cursor.wants)
        guard let latest = wanted.last else { return nil }

        var progress = SnapshotProgress(snapshot: latest)
        var isResumed = false
        if let former = cursor.progress.take(), wanted.contains(former.snapshot) {
            progress = former
            isResumed = true
        }
        // The count comes from the network, so it is bounded. At least the last layer is sent.
        let databaseFiles = progress.snapshot.databaseFiles
        let knownFiles = max(0, progress.files)
        let knownLayers = min(max(0, knownFiles - databaseFiles.count), progress.snapshot.layers.count - 1)
        let layers = progress.snapshot.layers.dropFirst(knownLayers)
        snapshot = OutgoingSnapshot(
            stream: stream,
            knownFrames: progress.frames,
            bytesLeft: layers.reduce(databaseFiles.dropFirst(knownFiles).bytes) { $0 + $1.bytes },
            layers: Deque(try layers.map(reader.open)),
            databaseFiles: databaseFiles.dropFirst(knownFiles),
            database: withExtendedLifetime(reader) { reader.store.reader(ofDatabaseIn: progress.snapshot) })
        cursor.wantedSnapshot = nil
        return .snapshot(stream, progress.snapshot, isResumed: isResumed)
    }
}
