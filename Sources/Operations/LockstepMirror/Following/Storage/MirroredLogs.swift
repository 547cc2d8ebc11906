import Lockstep
import LockstepLog

/// The logs of a mirror. This type writes the entries and the snapshots that arrive, marks the cut in the logs, and frees
/// the history before the cut.
///
/// A log that begins anew is **staged** beside the group's former log, until the cut has reached the new snapshot. The
/// former log serves the former cut meanwhile, so the mirror can be promoted at any time.
final class MirroredLogs {
    /// The least size of the entries after a group's last snapshot at which the mirror asks for another snapshot. A
    /// smaller log is not worth a transfer.
    private static let logBytesMin = 1 << 20
    /// The least size of the entries after a cut that cannot move, at which a group begins anew. It is large, so that a
    /// short blockage costs no snapshot.
    private static let bytesAfterCutMin = 64 << 20

    private struct Log {
        let origin: UInt64
        /// The index at which a staged log begins.
        var start: UInt64 = 0
        var end: LogPosition
        var isStaged: Bool
        /// False if the log cannot be continued, because it is damaged or has an entry that the group now skips.
        var isValid = true
        /// The snapshot that is arriving. It outlasts a connection, so that its transfer can be resumed.
        var incoming: IncomingSnapshot?
    }

    let directory: MirrorDirectory
    var cutFinder = CutFinder()
    /// The bytes of the entries and the snapshots that have arrived since the directory was opened.
    private(set) var bytesReceived = 0
    private var logs: [String: Log] = [:]
    /// The deleted groups whose former logs still serve the cut.
    private var deletedGroups: Set<String> = []
    /// The files of complete snapshots that the manifest does not name yet. The store would delete them if they were
    /// released before the next commit.
    private var unlistedFiles: [SnapshotWriter] = []

    init(_ directory: MirrorDirectory) {
        self.directory = directory
        for (group, history) in directory.groups {
            logs[group] = Log(origin: history.stored.vote.origin, end: history.end, isStaged: false)
            cutFinder.begin(group, at: history.end.index, time: history.end.time, cut: history.marked, leastCut: 0)
        }
    }

    // MARK: - The state of the logs

    var groups: some Collection<String> { logs.keys }

    func isStaged(_ group: String) -> Bool { logs[group]?.isStaged == true }

    /// Returns the number that identifies the mirror's history of a group; nil if the mirror lacks the group.
    func origin(of group: String) -> UInt64? { logs[group]?.origin }

    /// Returns true if the mirror has a log of a group, and that log has another origin.
    func hasOtherHistory(of group: String, than origin: UInt64) -> Bool {
        guard let log = logs[group] else { return false }
        return log.origin != origin
    }

    /// Returns the durable history that a group's next entries continue; nil if the group must begin from a snapshot.
    func history(of group: String) -> GroupHistory? {
        guard let log = logs[group], log.isValid else { return nil }
        return directory.store.manifest.groups[key(of: group)]
    }

    /// Returns the name under which the manifest has the log that gets a group's next entries.
    private func key(of group: String) -> String {
        isStaged(group) ? MirrorDirectory.stagingKey(of: group) : group
    }

    // MARK: - Entries

    /// Makes a group begin from a new snapshot when it is next followed.
    func invalidate(_ group: String) { logs[group]?.isValid = false }

    /// Begins a staged log of a group, at the position of a snapshot that has yet to arrive.
    func begin(_ group: String, origin: UInt64, at position: LogPosition, of outline: LogOutline) throws {
        try directory.flushBeforeChange()
        logs[group] = Log(origin: origin, start: position.index, end: position, isStaged: true)
        let key = key(of: group)
        directory.change { $0[creating: key].begin(at: position, of: outline) }
        cutFinder.begin(group, at: position.index, time: position.time, cut: 0, leastCut: nil)
    }

    /// Stops following a deleted group. Its log stays on disk until the cut has passed the deletion.
    func remove(_ group: String) throws {
        try directory.flushBeforeChange()
        logs[group] = nil
        cutFinder.remove(group)
        deletedGroups.insert(group)
        directory.change { $0.groups[MirrorDirectory.stagingKey(of: group)] = nil }
    }

    /// Keeps a group's metadata: its schema, its vote and the list of its skipped entries.
    ///
    /// - Returns: False if the group now skips other entries than the mirror's snapshots did, or if its new release must not run
    ///   the updates after those snapshots. The log is invalid then.
    func adopt(metadata: [UInt8], of group: String) -> Bool {
        let key = key(of: group)
        if let log = logs[group], !log.isStaged, var history = directory.store.manifest.groups[key] {
            if history.metadata == metadata { return true }
            let formerSkips = history.skips
            let loadableUpTo = max(history.snapshotVersion, history.stored.lastForeignVersion)
            // `history` is a copy, which gets the new metadata only so that `stored` decodes it.
            history.metadata = metadata
            let hasSnapshot = !history.snapshots.isEmpty
            let wasUpgraded = history.stored.lastForeignVersion > loadableUpTo
            if hasSnapshot, wasUpgraded || !formerSkips.agrees(with: history.stored.skipped) {
                invalidate(group)
                return false
            }
        }
        directory.change { $0.groups[key]?.metadata = metadata }
        return true
    }

    /// Queues a record for the next commit. Returns false if the record does not continue the group's log.
    func append(_ record: LogRecord, to group: String) -> Bool {
        var entries: [CutFinder.Entry] = []
        var end = record.start
        record.forEach { _, position in
            entries.append((position.index, position.time))
            end = position
        }
        let isWellFormed = !record.isEmpty && end == record.end
        guard isWellFormed, record.start == logs[group]?.end else { return false }

        logs[group]?.end = end
        bytesReceived += record.bytes.count
        directory.append(record, to: key(of: group))
        cutFinder.append(entries, to: group)
        return true
    }

    // MARK: - Snapshots

    /// Returns the least index of the snapshot that the mirror should ask for; nil if the group needs no snapshot.
    ///
    /// A new log needs its first snapshot. A further snapshot is worth its transfer when it frees more than its own size.
    func wantedSnapshotIndex(of group: String) -> UInt64? {
        guard let history = history(of: group) else { return nil }
        guard let last = history.snapshots.last else { return logs[group]?.start }
        let logBytes = history.logBytes(after: last.position.index)
        return logBytes > max(Self.logBytesMin, last.bytes) ? last.position.index + 1 : nil
    }

    /// Returns the part of a group's snapshot that has arrived; nil if no snapshot is arriving.
    func snapshotProgress(of group: String) -> SnapshotProgress? { logs[group]?.incoming?.progress }

    /// Begins the mirror's copy of a member's snapshot, and discards any incomplete copy.
    func beginSnapshot(_ original: Snapshot, of group: String) throws {
        guard logs[group] != nil else { return }
        logs[group]?.incoming = try IncomingSnapshot(original, in: directory.store)
    }

    func append(frame: [UInt8], to group: String) throws {
        try logs[group]?.incoming?.append(frame)
        bytesReceived += frame.count
    }

    /// Ends a file of the snapshot that is arriving. Returns true if the snapshot is complete.
    func endLayer(of group: String) throws -> Bool {
        guard let incoming = logs[group]?.incoming, let snapshot = try incoming.endFile() else { return false }
        logs[group]?.incoming = nil
        try add(snapshot, in: incoming.layers, to: group)
        return true
    }

    /// Adds a snapshot whose files are durable, and whose position the log has reached.
    private func add(_ snapshot: Snapshot, in files: [SnapshotWriter], to group: String) throws {
        try directory.flushBeforeChange()
        unlistedFiles += files
        let key = key(of: group)
        directory.change { $0.groups[key]?.add(snapshot) }
        guard isStaged(group) else { return }

        // A staged log has no cut, so it needs only its last snapshot.
        directory.change { $0.groups[key]?.removeAll(before: snapshot) }
        // The cut of a group never moves back, because the cuts of other groups rely on it.
        let formerCut = cutOfFormerLog(of: group)
        // A promotion needs a snapshot at the cut or before it. The cut is at least 1, because index 0 means "no cut".
        let leastCut = max(snapshot.position.index, formerCut, 1)
        cutFinder.allowCuts(of: group, from: leastCut)
    }

    /// Returns the cut of the log that a staged log will replace; 0 if there is none, or if it is of a deleted group.
    private func cutOfFormerLog(of group: String) -> UInt64 {
        guard !deletedGroups.contains(group), let former = directory.store.manifest.groups[group] else { return 0 }
        return former.marked
    }

    // MARK: - The cut

    /// Moves the cut, and makes everything that has arrived durable.
    func commit() throws {
        let movedCuts = cutFinder.advance()
        // All marks are in one batch, so a crash leaves a whole cut.
        for (group, index) in movedCuts {
            directory.append(LogRecord(marking: index), to: key(of: group))
        }
        try directory.flush()
        unlistedFiles = []

        // The new cut is durable now, so the logs that only the former cut has needed can go.
        if !cutFinder.awaitsDeletion {
            for group in deletedGroups {
                directory.change {
                    // No member has compared the clock of this host, which may be behind.
                    $0.lastDeletionTime = $0.groups.values.map(\.end.time).reduce(Timestamp.present.nanoseconds, max)
                    $0.groups[group] = nil
                }
            }
            deletedGroups = []
        }
        for group in movedCuts.keys where isStaged(group) {
            logs[group]?.isStaged = false
            directory.unstage(group)
        }
        try directory.flush()
    }

    /// Returns true if a group has so many entries after its cut that a new snapshot would take much less room.
    func hasOutgrownCut(_ group: String) -> Bool {
        guard !isStaged(group), let history = history(of: group) else { return false }
        let snapshotBytes = history.snapshots.last?.bytes ?? 0
        return history.logBytes(after: history.marked) > max(Self.bytesAfterCutMin, 2 * snapshotBytes)
    }

    /// Frees the history that no promotion needs. A promotion starts from each group's last snapshot before the cut.
    func prune() throws {
        var hasPruned = false
        for (group, history) in directory.groups {
            guard let needed = history.snapshots.last(where: { $0.position.index <= history.marked }),
                needed != history.snapshots.first
            else { continue }
            directory.change { $0.groups[group]?.removeAll(before: needed) }
            hasPruned = true
        }
        if hasPruned { try directory.flush() }
    }
}
