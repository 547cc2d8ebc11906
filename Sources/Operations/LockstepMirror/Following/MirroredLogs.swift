import Lockstep
import LockstepLog

/// The logs of a mirror: it writes the entries and the snapshots that arrive, marks the cut, and frees the history before the cut.
final class MirroredLogs {
    /// The least size of the entries after a group's last snapshot at which the mirror asks for another snapshot.
    private static let logBytesMin = 1 << 20
    /// The least size of the entries after a cut that cannot move, at which a group begins anew.
    private static let strandedBytesMin = 64 << 20

    private struct Log {
        let origin: UInt64
        /// The index at which a staged log begins.
        var start: UInt64 = 0
        var end: LogPosition
        var isStaged: Bool
        /// True if the log cannot be continued, because it is damaged or has run an entry that the group now skips.
        var isSpoiled = false
        /// The snapshot that is arriving, which outlasts a connection.
        var incoming: (progress: SnapshotProgress, files: [SnapshotWriter])?
    }

    let directory: MirrorDirectory
    var finder = CutFinder()
    /// The bytes of the entries and the snapshots that have arrived since the directory was opened.
    private(set) var bytesReceived = 0
    private var logs: [String: Log] = [:]
    /// The deleted groups whose former logs still serve the cut.
    private var deleted: Set<String> = []
    /// The files that are deleted unless the manifest names them before they are released.
    private var unlistedFiles: [SnapshotWriter] = []

    init(_ directory: MirrorDirectory) {
        self.directory = directory
        for (group, history) in directory.groups {
            logs[group] = Log(origin: history.stored.vote.origin, end: history.end, isStaged: false)
            finder.begin(group, at: history.end.index, time: history.end.time, cut: history.marked, least: 0)
        }
    }

    /// Lets a group begin from a new snapshot when it is next followed.
    func spoil(_ group: String) { logs[group]?.isSpoiled = true }

    func isStaged(_ group: String) -> Bool { logs[group]?.isStaged == true }

    var groups: some Collection<String> { logs.keys }

    func origin(of group: String) -> UInt64? { logs[group]?.origin }

    private func key(of group: String) -> String {
        logs[group]?.isStaged == true ? MirrorDirectory.stagingKey(of: group) : group
    }

    /// Returns the durable history that a group's next entries continue; nil if the group must begin from a snapshot.
    func history(of group: String) -> GroupHistory? {
        logs[group]?.isSpoiled == false ? directory.store.manifest.groups[key(of: group)] : nil
    }

    /// Returns the least index of a snapshot that a group needs, or that would free as much as it takes; nil if there is no need.
    func wantedSnapshot(of group: String) -> UInt64? {
        guard let history = history(of: group) else { return nil }
        guard let last = history.snapshots.last else { return logs[group]?.start }
        return history.logBytes(after: last.position.index) > max(Self.logBytesMin, last.bytes)
            ? last.position.index + 1 : nil
    }

    // MARK: - Arrivals

    func begin(_ group: String, origin: UInt64, at position: LogPosition, of outline: LogOutline) throws {
        try directory.flushBeforeChange()
        logs[group] = Log(origin: origin, start: position.index, end: position, isStaged: true)
        directory.change { [key = key(of: group)] in $0[creating: key].begin(at: position, of: outline) }
        finder.begin(group, at: position.index, time: position.time, cut: 0, least: .max)
    }

    func remove(_ group: String) throws {
        try directory.flushBeforeChange()
        logs[group] = nil
        finder.remove(group)
        deleted.insert(group)
        directory.change { $0.groups[MirrorDirectory.stagingKey(of: group)] = nil }
    }

    /// Keeps the schema, the vote and the skipped entries of a group. Returns false if the group must begin from a snapshot.
    func adopt(_ metadata: [UInt8], of group: String) -> Bool {
        let key = key(of: group)
        if var history = directory.store.manifest.groups[key] {
            guard history.metadata != metadata || logs[group]?.isStaged == true else { return true }
            let skips = history.skips
            history.metadata = metadata
            if !history.snapshots.isEmpty, logs[group]?.isStaged == false, !skips.agrees(with: history.stored.skipped) {
                spoil(group)
                return false
            }
        }
        directory.change { $0.groups[key]?.metadata = metadata }
        return true
    }

    /// Returns false if the record does not continue the group's log.
    func append(_ record: LogRecord, to group: String) -> Bool {
        var entries: [(index: UInt64, time: Int64)] = []
        var end = record.start
        record.forEach { _, position in
            entries.append((position.index, position.time))
            end = position
        }
        guard record.start == logs[group]?.end, end == record.end, !record.isEmpty else { return false }
        logs[group]?.end = end
        bytesReceived += record.bytes.count
        directory.append(record, to: key(of: group))
        finder.append(entries, to: group)
        return true
    }

    func progress(of group: String) -> SnapshotProgress? { logs[group]?.incoming?.progress }

    func beginSnapshot(_ original: Snapshot, of group: String) throws {
        logs[group]?.incoming = (
            SnapshotProgress(snapshot: original), [try directory.store.makeSnapshot(at: original.position)]
        )
    }

    func append(frame: [UInt8], to group: String) throws {
        try logs[group]?.incoming?.files.last?.append(frame)
        logs[group]?.incoming?.progress.frames += 1
        bytesReceived += frame.count
    }

    /// Ends a layer of the snapshot that is arriving. Returns true if the snapshot is whole.
    func endLayer(of group: String) throws -> Bool {
        guard var (progress, files) = logs[group]?.incoming, let top = files.last else { return false }
        try top.finish()
        progress.layers = progress.layers + 1
        progress.frames = 0
        guard progress.layers >= progress.snapshot.layers.count else {
            files.append(try directory.store.makeSnapshot(at: top.snapshot.position, over: top.snapshot.layers))
            logs[group]?.incoming = (progress, files)
            return false
        }
        logs[group]?.incoming = nil
        try add(top.snapshot, in: files, to: group)
        return true
    }

    /// Adds a snapshot whose files are durable, and whose position the log has reached.
    private func add(_ snapshot: Snapshot, in files: [SnapshotWriter], to group: String) throws {
        try directory.flushBeforeChange()
        unlistedFiles += files
        // A staged log has no cut, so it needs only its last snapshot.
        directory.change { [key = key(of: group), isStaged = isStaged(group)] manifest in
            manifest.groups[key]?.add(snapshot)
            if isStaged { manifest.groups[key]?.removeAll(before: snapshot) }
        }
        guard isStaged(group) else { return }
        // The cut of a group never moves back, because the cuts of other groups rely on it.
        let former = deleted.contains(group) ? 0 : directory.store.manifest.groups[group]?.marked ?? 0
        finder.allowCuts(of: group, from: max(snapshot.position.index, former, 1))
    }

    // MARK: - The cut

    /// Moves the cut, and makes all that has arrived durable.
    func commit() throws {
        let moved = finder.advance()
        for (group, index) in moved { directory.append(LogRecord(marking: index), to: key(of: group)) }
        try directory.flush()
        unlistedFiles = []
        if !finder.awaitsDeletion {
            for group in exchange(&deleted, with: []) { directory.change { $0.groups[group] = nil } }
        }
        for group in moved.keys where logs[group]?.isStaged == true {
            logs[group]?.isStaged = false
            directory.unstage(group)
        }
        try directory.flush()
    }

    /// Returns true if a group has so many entries after its cut that a new snapshot would take less room.
    func isStranded(_ group: String) -> Bool {
        guard !isStaged(group), let history = history(of: group) else { return false }
        return history.logBytes(after: history.marked)
            > max(Self.strandedBytesMin, 2 * (history.snapshots.last?.bytes ?? 0))
    }

    /// Frees the history before each group's last snapshot before the cut.
    func prune() throws {
        var hasPruned = false
        for (group, history) in directory.groups {
            guard let snapshot = history.snapshots.last(where: { $0.position.index <= history.marked }),
                snapshot != history.snapshots.first
            else { continue }
            directory.change { $0.groups[group]?.removeAll(before: snapshot) }
            hasPruned = true
        }
        guard hasPruned else { return }
        try directory.flush()
        try directory.compact()
    }
}
