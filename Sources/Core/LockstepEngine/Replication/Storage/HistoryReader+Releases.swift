import LockstepLog

extension HistoryReader {
    /// Gives a history that was rewound the release and the level that it had at its new end.
    ///
    /// If an earlier release than the last has run entries that a start will run again, other releases refuse the history.
    package mutating func rewindRelease() throws {
        guard let snapshot = history.snapshots.last else { return }
        var stored = history.stored
        let isOfFormerRelease = stored.formerReleases?.contains { $0.end > snapshot.position.index } == true
        stored.rewindRelease(to: history.end.index)
        var view = try LoggedState(snapshot, in: self).header.view
        try forEachRecord(from: snapshot.position.index) { record in
            try record.forEach { entry, _ in
                if entry.kind != .update { view = try WireReader.value(in: entry.payload) as LoggedView }
            }
        }
        if let view { stored.vote.level = view.level }
        if isOfFormerRelease { stored.awaitsOwnRelease = true }
        history.stored = stored
    }
}
