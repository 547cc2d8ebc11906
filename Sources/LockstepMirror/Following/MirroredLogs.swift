import Lockstep
import LockstepLog

/// The logs of a mirror: it writes the entries and the snapshots that arrive, marks the cut, and frees the history before the cut.
final class MirroredLogs {
    /// The least size of the entries after a group's last snapshot at which the mirror asks for another snapshot.
    private static let logBytesMin = 1 << 20

    private struct Log {
        let origin: UInt64
        /// The index at which a staged log begins.
        var start: UInt64 = 0
        var end: LogPosition
        var isStaged: Bool
        /// True if the log cannot be continued, because it is damaged or has run an entry that the group now skips.
        var isSpoiled = false
    }

    let directory: MirrorDirectory
    var finder = CutFinder()
    /// The bytes of the entries that have arrived since the directory was opened.
    private(set) var bytesReceived = 0
    private var logs: [String: Log] = [:]
    /// The files that are deleted unless the manifest names them before they are released.
    private var unlistedFiles: [SnapshotWriter] = []

    /// Reads all logs, so that damage shows now and not at a promotion.
    init(_ directory: MirrorDirectory, verifying: Bool) throws {
        self.directory = directory
        for (group, history) in directory.groups {
            var log = Log(origin: history.stored.vote.origin, end: history.end, isStaged: false)
            do {
                if verifying {
                    _ = try directory.verifiedCut(of: group)
                    var reader = directory.store.reader(of: group)
                    log.isSpoiled = try !reader.verify().isEmpty
                }
            } catch LogError.damaged {
                log.isSpoiled = true
            }
            logs[group] = log
            finder.begin(
                group, at: log.end.index, time: log.end.time, cut: history.marked, least: log.isSpoiled ? .max : 0)
        }
    }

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
        directory.change { ($0.groups[group], $0.groups[MirrorDirectory.stagingKey(of: group)]) = (nil, nil) }
    }

    /// Keeps the schema, the vote and the skipped entries of a group. Returns false if the group must begin from a snapshot.
    func adopt(_ metadata: [UInt8], of group: String) -> Bool {
        let key = key(of: group)
        if var history = directory.store.manifest.groups[key] {
            guard history.metadata != metadata || logs[group]?.isStaged == true else { return true }
            let skips = history.skips
            history.metadata = metadata
            if !history.snapshots.isEmpty, logs[group]?.isStaged == false, !skips.agrees(with: history.stored.skipped) {
                logs[group]?.isSpoiled = true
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

    /// Adds a snapshot whose files are durable, and whose position the log has reached.
    func add(_ files: [SnapshotWriter], to group: String) throws {
        guard let snapshot = files.last?.snapshot else { return }
        try directory.flushBeforeChange()
        unlistedFiles += files
        directory.change { [key = key(of: group)] manifest in
            let isFirst = manifest.groups[key]?.snapshots.isEmpty == true
            manifest.groups[key]?.add(snapshot)
            if isFirst { manifest.groups[key]?.removeAll(before: snapshot) }
        }
        guard logs[group]?.isStaged == true, !finder.allowsCuts(of: group) else { return }
        // The cut of a group never moves back, because the cuts of other groups rely on it.
        let former = directory.store.manifest.groups[group]?.marked ?? 0
        finder.allowCuts(of: group, from: max(snapshot.position.index, former, 1))
    }

    // MARK: - The cut

    /// Moves the cut, and makes all that has arrived durable.
    func commit() throws {
        let moved = finder.advance()
        for (group, index) in moved { directory.append(LogRecord(marking: index), to: key(of: group)) }
        try directory.flush()
        unlistedFiles = []
        for group in moved.keys where logs[group]?.isStaged == true {
            logs[group]?.isStaged = false
            directory.unstage(group)
        }
        try directory.flush()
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
