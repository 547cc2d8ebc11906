import LockstepLog

extension HistoryReader {
    /// Gives a history that was rewound the release and the level that it had at a time, in nanoseconds since 1970.
    ///
    /// - Returns: True if that is a previous release.
    @discardableResult
    package mutating func rewindRelease(to time: Int64) throws -> Bool {
        guard let snapshot = history.snapshots.last else { return false }
        var stored = history.stored
        stored.rewindRelease(to: history.end.index, at: time)
        let isPrevious = stored.formerReleases != history.stored.formerReleases
        if isPrevious { stored.lastForeignVersion = min(stored.lastForeignVersion, snapshot.position.version) }
        var view = try LoggedState(snapshot, in: self).header.view
        try forEachRecord(from: snapshot.position.index) { record in
            try record.forEach { entry, _ in
                if entry.kind != .update { view = try WireReader.value(in: entry.payload) as LoggedView }
            }
        }
        if let view { stored.vote.level = view.level }
        history.stored = stored
        return isPrevious
    }
}

// A build never runs an update that only another build has run. `docs/internals/recovery.md` has the rules.
extension GroupHistory {
    /// The version of the last snapshot.
    package var snapshotVersion: UInt64 { snapshots.last?.position.version ?? 0 }

    /// Returns the version up to which a build must not run the updates of this history.
    func lastVersion(foreignTo build: UInt64) -> UInt64 {
        let stored = stored
        return BuildID.differ(stored.build, build) ? end.version : min(stored.lastForeignVersion, end.version)
    }

    /// Returns true if a build may run the updates after the last snapshot.
    func mayBeLoaded(by build: UInt64) -> Bool { lastVersion(foreignTo: build) <= snapshotVersion }
}

extension LogStore {
    /// Lets the next build run all updates in the directory of an ended node. It blocks.
    package static func allowAnyRelease(on disk: any Disk) throws {
        // Locking would create a missing directory.
        _ = try disk.list()
        let store = try open(disk, .write)
        defer { store.close() }
        try store.change { manifest in
            for group in manifest.groups.keys { manifest.groups[group]?.stored.allowAnyRelease() }
        }
    }
}
