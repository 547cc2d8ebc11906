import LockstepLog
import Synchronization

extension GroupOptions.SnapshotPolicy.Retention {
    /// The retention after a snapshot that frees space; nil if the program has asked for a history that such a snapshot would not shorten.
    var whenFreeingSpace: Self? {
        switch self {
        case .snapshots(...2): .snapshots(1)
        case .bytes: self
        case .snapshots, .age, .everything: nil
        }
    }
}

extension NodeLog {
    /// The time with which the node stamps updates, in nanoseconds since 1970.
    var presentTime: Int64 { clock.withLock { $0?.nanoseconds } ?? Timestamp.present.nanoseconds }

    /// The times of the node's recovery window, in nanoseconds since 1970; nil if the node has none.
    package var recoveryWindow: ClosedRange<Int64>? { recoveryWindow(endingBy: .max) }

    /// Returns the recovery window as it was at a time, or the present window if that time has not come.
    func recoveryWindow(endingBy time: Int64) -> ClosedRange<Int64>? {
        configuration.recoveryWindow.map { length in
            // A clock that has not been compared may be far ahead, and must free nothing.
            let end = clock.withLock { $0?.isCompared } == true ? min(time, presentTime) : 0
            return end - length.nanoseconds...end
        }
    }
}

extension GroupHistory {
    /// The snapshots that only a recovery window keeps.  The log of a busy group then reaches a quarter beyond the window.
    private static let snapshotsPerWindow: Int64 = 4
    /// The least log that a group with large stored maps keeps for members that return.
    private static let keptLogBytesMin = 256 << 20

    /// Returns the oldest snapshot that a retention keeps; nil if there is no snapshot.
    func oldestSnapshot(in retention: GroupOptions.SnapshotPolicy.Retention) -> Snapshot? {
        guard let last = snapshots.last else { return nil }
        let oldest: Snapshot? =
            switch retention {
            case .snapshots(let count): snapshots.suffix(count).first
            case .bytes(let limit): snapshots.first { bytes(from: $0) - last.databaseFiles.bytes <= limit } ?? last
            case .age(let age): snapshots.last { last.position.time - $0.position.time >= age.nanoseconds }
            case .everything: nil
            }
        return oldest ?? snapshots.first
    }

    /// Returns the oldest snapshot that a retention or a recovery window keeps; nil if there is no snapshot.
    func oldestSnapshot(in retention: GroupOptions.SnapshotPolicy.Retention, or window: ClosedRange<Int64>?)
        -> Snapshot?
    {
        guard let retained = oldestSnapshot(in: retention) else { return nil }
        guard let window, retained != snapshots.first else { return retained }
        // The snapshot of a quiet group has the time of its last update, even if a later release has written it.
        let upgrade = stored.formerReleases?.first { $0.time > window.lowerBound }?.end ?? .max
        return lastSnapshot(until: window.lowerBound, upTo: min(retained.position.index, upgrade)) ?? snapshots.first
    }

    /// Returns true if a retention asks for a time before a snapshot.
    func lacksPast(before snapshot: Snapshot, for retention: GroupOptions.SnapshotPolicy.Retention) -> Bool {
        guard snapshot.position.index > 0, let last = snapshots.last else { return false }
        return switch retention {
        case .snapshots, .bytes: false
        case .age(let age): last.position.time - snapshot.position.time < age.nanoseconds
        case .everything: true
        }
    }

    /// Forgets the history that need not be kept.
    mutating func keep(
        _ retention: GroupOptions.SnapshotPolicy.Retention, and window: ClosedRange<Int64>?,
        andEntriesAfter held: UInt64? = nil
    ) {
        guard let retained = oldestSnapshot(in: retention), let oldest = oldestSnapshot(in: retention, or: window)
        else { return }
        noteRetention(retention, besides: window)
        if let window { thinOutSnapshots(from: oldest, to: retained, for: window) }
        let heldBytes = held.map(logBytes(after:)) ?? 0
        guard let last = snapshots.last, !last.databaseFiles.isEmpty else {
            return removeAll(before: oldest, keepingLogBytes: heldBytes)
        }
        // Such snapshots are cheap and frequent. Without more of the log, each short absence of a member would cost a whole transfer.
        switch retention {
        case .snapshots(...1): removeAll(before: oldest, keepingLogBytes: heldBytes)
        case .snapshots:
            // A log that is longer than the snapshots and their entries together would spare a returning member no bytes.
            let usefulBytes = min(max(Self.keptLogBytesMin, last.bytes / 10), bytes(from: oldest))
            removeAll(before: oldest, keepingLogBytes: max(usefulBytes, heldBytes))
        case .bytes, .age, .everything:
            removeAll(before: oldest, keepingLogBytes: heldBytes)
            thinOutSnapshots(for: window)
        }
    }

    /// Records which part of the history only a recovery window keeps. A node on probation hosts no group, and so knows no retention.
    mutating func noteRetention(_ retention: GroupOptions.SnapshotPolicy.Retention, besides window: ClosedRange<Int64>?)
    {
        retainedIndex = window == nil ? nil : oldestSnapshot(in: retention)?.position.index
    }

    private var firstRetained: Snapshot? { retainedIndex.flatMap { lastSnapshot(until: .max, upTo: $0) } }

    /// The bytes that only a recovery window keeps.
    package var recoveryWindowBytes: Int { firstRetained.map { bytes(from: snapshots[0]) - bytes(from: $0) } ?? 0 }

    package mutating func dropRecoveryWindow() { if let firstRetained { removeAll(before: firstRetained) } }

    /// Forgets most snapshots between two snapshots. A restore needs only the first of them, and the log.
    private mutating func thinOutSnapshots(from first: Snapshot, to last: Snapshot, for window: ClosedRange<Int64>) {
        for place in snapshots.indices.reversed() {
            let position = snapshots[place].position
            if position > first.position, position < last.position, !isMilestone(at: place, of: window) {
                removeSnapshot(at: place)
            }
        }
    }

    /// Returns true for the first snapshot in its quarter of a window's length, at which the history can later be cut. Also returns true for the
    /// last snapshot of a release, without which the next release would run earlier entries.
    private func isMilestone(at place: Int, of window: ClosedRange<Int64>?) -> Bool {
        guard let window else { return false }
        let entries = snapshots[place].position.index..<snapshots[place + 1].position.index
        if stored.formerReleases?.contains(where: { entries.contains($0.end) }) == true { return true }
        let period = max(1, (window.upperBound - window.lowerBound) / Self.snapshotsPerWindow)
        return snapshots[place].position.time / period > snapshots[place - 1].position.time / period
    }

    /// Forgets the third latest snapshot, if it spares a reader of the past less of the log than its files may come to take. A gap stays
    /// short enough to be replayed within seconds.
    private mutating func thinOutSnapshots(for window: ClosedRange<Int64>?) {
        guard case let place = snapshots.count - 3, place > 0, !isMilestone(at: place, of: window) else { return }
        let gap =
            logBytes(after: snapshots[place - 1].position.index) - logBytes(after: snapshots[place].position.index)
        if gap < min(snapshots[place].bytes / 2, Self.keptLogBytesMin) { removeSnapshot(at: place) }
    }
}

extension LogStore {
    /// Removes the history before the last snapshots from the directory of an ended node. It needs no free space, and blocks.
    ///
    /// - Parameter group: The only group that is pruned; nil for all groups.
    package static func prune(_ disk: any Disk, of group: String?, keepingSnapshots count: Int) throws -> Manifest {
        // Locking would create a missing directory.
        _ = try disk.list()
        let store = try open(disk, .write)
        defer { store.close() }
        let groups = group.map { [$0] } ?? store.manifest.groups.keys.sorted()
        for group in groups {
            var reader = store.reader(of: group)
            guard !reader.history.snapshots.isEmpty else {
                throw LockstepError(
                    .invalidConfiguration,
                    "\"\(disk.path)\" has no group \"\(group)\". `lockstep log describe` lists its groups.")
            }
            // An earlier snapshot may be the only one from which the group can start.
            if let damage = try reader.verify().first {
                throw LockstepError(
                    .storageFailed, "\(damage) Nothing was pruned. Prune the other groups with `--group`.")
            }
        }
        try store.apply(groups.map { ($0, { @Sendable in $0.keep(.snapshots(count), and: nil) }) })
        return store.manifest
    }
}
