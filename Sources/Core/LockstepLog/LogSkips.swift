/// The entries that one data directory skips, as it tells the other members.
package struct LogSkips: Sendable, Codable {
    package let entries: Set<LogEntryID>
    /// The term that the directory had promised when the entries last changed.
    package let term: UInt64
    /// The index of the last snapshot. Up to it, the directory cannot change which entries it skips.
    package let snapshot: UInt64

    /// The most entries that a group remembers, because they travel in one message. A further entry replaces the oldest.
    package static let countMax = 256

    package init(_ entries: Set<LogEntryID> = [], term: UInt64 = 0, snapshot: UInt64 = 0) {
        self.entries = entries
        self.term = term
        self.snapshot = snapshot
    }

    /// Returns true if the last snapshot holds the effect of an entry.
    package func hasRun(_ entry: LogEntryID) -> Bool { entry.index <= snapshot && !entries.covers(entry) }

    /// Returns true if the directory can load its replica without running an entry.
    package func avoids(_ entry: LogEntryID) -> Bool { entry.index <= snapshot || entries.covers(entry) }

    /// Returns true if the directory's snapshots are valid in a group that skips exactly these entries.
    package func agrees(with skipped: Set<LogEntryID>) -> Bool {
        let remembered = max(entries.firstRememberedIndex, skipped.firstRememberedIndex)
        return entries.symmetricDifference(skipped).allSatisfy { $0.index > snapshot || $0.index < remembered }
    }
}

extension Set<LogEntryID> {
    /// Returns true if these skips have a call, or its whole entry.
    package func covers(_ entry: LogEntryID) -> Bool { contains(entry) || contains(entry.whole) }

    /// The index before which these skips may have forgotten entries.
    package var firstRememberedIndex: UInt64 {
        guard count >= LogSkips.countMax, let first = map(\.index).min() else { return 0 }
        return first + 1
    }
}
