import DequeModule
import Lockstep
import LockstepLog

/// Turns the committed entries and the snapshots of a member's groups into messages for one connection with the mirror.
///
/// It keeps no file from being freed. So a slow mirror loses its place in a log, and begins again from a later snapshot.
final class LogShipper {
    /// The bytes of entries after which a batch ends, the bytes of one read of the disk, and the bytes of a snapshot in one batch.
    private static let (batchBytes, readBytes, snapshotBytes) = (256 << 10, 4 << 20, 256 << 10)

    private final class Cursor {
        let group: String
        var log: HeldLog
        /// The index of the last entry that was sent.
        var index: UInt64
        var metadata: [UInt8] = []
        /// The least index of the snapshot that the mirror waits for.
        var wantedSnapshot: UInt64?
        var progress: SnapshotProgress?
        var isQueued = false
        var readsDisk = false

        init(_ group: String, _ log: HeldLog, at index: UInt64) {
            self.group = group
            self.log = log
            self.index = index
        }

        deinit { log.observe(nil) }
    }

    private struct OutgoingSnapshot {
        let stream: Stream
        /// The frames that the mirror has already, and the approximate bytes that are still to be read.
        var knownFrames: Int
        var bytesLeft: Int
        /// The open files, which stay readable when the node deletes them.
        var layers: Deque<SnapshotReader>
    }

    private enum Interruption: Error { case enoughRead, entriesFreed }

    private let node: any PrimaryNode
    private let recent = RecentRecords()
    private var held: [String: HeldLog] = [:]
    private var cursors: [Stream: Cursor] = [:]
    /// The streams that may have entries to send, in turn.
    private var queue: Deque<Stream> = []
    private var notices: [MemberMessage] = []
    private var snapshot: OutgoingSnapshot?
    /// The time of the next search for a snapshot that the mirror waits for.
    private var searchAt: Int64 = 0

    init(_ node: any PrimaryNode) { self.node = node }

    /// The approximate bytes of the entries and the snapshots that are still to be sent.
    var backlogBytes: Int {
        let groups = node.manifest.groups
        let onDisk = cursors.values.lazy.filter(\.readsDisk).map { groups[$0.group]?.logBytes(after: $0.index) ?? 0 }
        let awaited = cursors.values.lazy.compactMap { cursor in
            groups[cursor.group]?.snapshots.last.flatMap {
                $0.position.index >= cursor.wantedSnapshot ?? .max ? $0.bytes : nil
            }
        }
        return max(recent.bytes, onDisk.reduce(0, +)) + awaited.reduce(0, +) + max(0, snapshot?.bytesLeft ?? 0)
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

    private func enqueue(_ stream: Stream, _ cursor: Cursor) {
        if cursor.index < cursor.log.committed, !exchange(&cursor.isQueued, with: true) { queue.append(stream) }
    }

    func follow(_ group: String, after outline: LogOutline?, as stream: Stream) {
        guard let log = held[group], !log.hasEnded, case let history = log.reader.history,
            let first = log.firstTrustedSnapshot(of: history),
            let last = history.snapshots.last(where: { $0.position.index <= log.committed }),
            first.position <= last.position
        else { return notices.append(.dropped(stream)) }
        if let outline, history.outline.lacksAny(ofFirst: outline.end.index, of: outline) {
            return notices.append(.diverged(stream))
        }
        let continued = outline.flatMap { $0.end.index >= first.position.index ? $0.end : nil }
        if continued == nil { notices.append(.begin(stream, last.position, history.outline)) }
        let cursor = Cursor(group, log, at: (continued ?? last.position).index)
        cursors[stream] = cursor
        cursor.readsDisk = cursor.index < log.committed
        cursor.metadata = history.metadata
        notices.append(.metadata(stream, history.metadata))
        recent.open(stream)
        log.observe { [recent] in recent.append($0, to: stream) }
        enqueue(stream, cursor)
    }

    func remove(_ stream: Stream) {
        cursors[stream] = nil
        recent.close(stream)
        if snapshot?.stream == stream { snapshot = nil }
    }

    private func drop(_ stream: Stream, after error: (any Error)? = nil) {
        if let error = error as? LogError, case .damaged = error { cursors[stream]?.log.noteDamage(error) }
        remove(stream)
        notices.append(.dropped(stream))
    }

    func wantSnapshot(of stream: Stream, from index: UInt64, resuming progress: SnapshotProgress?) {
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
            if let metadata = groups[cursor.group]?.metadata, exchange(&cursor.metadata, with: metadata) != metadata {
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

    private func nextRecords(of stream: Stream, _ cursor: Cursor) throws -> [LogRecord] {
        var records = [LogRecord]()
        var bytes = 0
        func add(_ record: LogRecord) {
            if records.isEmpty || !records[records.count - 1].join(record) { records.append(record) }
            bytes = bytes + record.bytes.count
            cursor.index = record.end.index
        }
        while bytes < Self.batchBytes,
            let record = recent.take(from: stream, after: cursor.index, upTo: cursor.log.committed)
        {
            add(record)
        }
        let end = min(cursor.log.committed, recent.start(of: stream) ?? .max)
        cursor.readsDisk = records.isEmpty && cursor.index < end
        guard cursor.readsDisk else { return records }
        let reader = cursor.log.reader
        // The node has freed the entries. The mirror follows again, and then begins from a snapshot.
        guard reader.history.snapshots.first?.position.index ?? .max <= cursor.index else {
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

    private func nextFrames() -> [MemberMessage] {
        var messages = [MemberMessage]()
        var bytes = 0
        while bytes < Self.snapshotBytes {
            if snapshot == nil { messages += beginSnapshot() }
            guard var outgoing = snapshot else { break }
            do {
                if let frame = try outgoing.layers[0].next() {
                    if outgoing.knownFrames == 0 { messages.append(.frame(frame)) }
                    // A frame that is only read takes no room on the link.
                    bytes += outgoing.knownFrames == 0 ? frame.count : frame.count / 16
                    (outgoing.knownFrames, outgoing.bytesLeft) = (
                        max(0, outgoing.knownFrames - 1), outgoing.bytesLeft - frame.count
                    )
                } else {
                    outgoing.layers.removeFirst()
                    messages.append(.layerEnd)
                    // The mirror syncs each file, which counts as much as a large frame.
                    bytes += Self.snapshotBytes / 16
                }
                snapshot = outgoing.layers.isEmpty ? nil : outgoing
            } catch {
                drop(outgoing.stream, after: error)
            }
        }
        return messages
    }

    /// Opens a snapshot that the mirror waits for, and whose entries the mirror has been sent.
    private func beginSnapshot() -> [MemberMessage] {
        guard now() >= searchAt else { return [] }
        let groups = node.manifest.groups
        for (stream, cursor) in cursors {
            guard let least = cursor.wantedSnapshot else { continue }
            func isWanted(_ snapshot: Snapshot) -> Bool {
                snapshot.position.index >= least && snapshot.position.index <= cursor.index
            }
            guard groups[cursor.group]?.snapshots.contains(where: isWanted) == true,
                case let reader = cursor.log.reader,
                let latest = reader.history.snapshots.last(where: isWanted)
            else { continue }
            let resumed = cursor.progress.take().flatMap {
                reader.history.snapshots.contains($0.snapshot) && isWanted($0.snapshot) ? $0 : nil
            }
            let progress = resumed ?? SnapshotProgress(snapshot: latest)
            do {
                let layers = progress.snapshot.layers.dropFirst(
                    min(max(0, progress.layers), progress.snapshot.layers.count - 1))
                snapshot = OutgoingSnapshot(
                    stream: stream, knownFrames: progress.frames, bytesLeft: layers.reduce(0) { $0 + $1.bytes },
                    layers: Deque(try layers.map(reader.open)))
                cursor.wantedSnapshot = nil
                return [.snapshot(stream, progress.snapshot, isResumed: resumed != nil)]
            } catch {
                drop(stream, after: error)
            }
        }
        searchAt = now() + Pace.tick
        return []
    }
}
