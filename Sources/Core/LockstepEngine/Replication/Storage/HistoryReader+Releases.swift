import LockstepLog

extension HistoryReader {
    /// Gives a history that was rewound the release and the level that it had at a time, in nanoseconds since 1970.
    ///
    /// If that is a former release, other releases refuse the history. That holds for a quiet group too: a later release would raise
    /// its level before another group refuses that release, and then neither release could start.
    package mutating func rewindRelease(to time: Int64) throws {
        guard let snapshot = history.snapshots.last else { return }
        var stored = history.stored
        stored.rewindRelease(to: history.end.index, at: time)
        if stored.build != history.stored.build { stored.awaitsOwnRelease = true }
        var view = try LoggedState(snapshot, in: self).header.view
        try forEachRecord(from: snapshot.position.index) { record in
            try record.forEach { entry, _ in
                if entry.kind != .update { view = try WireReader.value(in: entry.payload) as LoggedView }
            }
        }
        if let view { stored.vote.level = view.level }
        history.stored = stored
    }
}
