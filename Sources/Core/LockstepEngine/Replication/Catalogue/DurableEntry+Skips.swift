import LockstepLog

// The entries that an operator lets a group skip. `docs/internals/recovery.md` has the rules.
extension DurableEntry {
    /// Returns true if the group runs, or if one of its hosts need not run an entry.
    package func getsPast(_ entry: LogEntryID) -> Bool {
        stage != .recovering || hosts.values.contains { $0.directory.skips.avoids(entry) }
    }

    /// Returns the entries that all replicas skip in the new term. The snapshots of at least one best log agree with them.
    static func chooseSkipped(among offers: [LogOffer]) -> Set<LogEntryID> {
        guard let best = offers.max(by: { ($0.end, $0.skips.snapshot) < ($1.end, $1.skips.snapshot) }) else {
            return []
        }
        // A skip lapses when the group recovers without its directory: the entry may have run since.
        let asked = offers.filter { $0.end == best.end || $0.skips.term >= best.end.term }.flatMap(\.skips.entries)
        let granted = asked.filter { entry in
            !offers.contains { $0.end.term == best.end.term && $0.skips.hasRun(entry) }
        }
        return best.skips.entries.filter { $0.index <= best.skips.snapshot }.union(granted)
    }
}
