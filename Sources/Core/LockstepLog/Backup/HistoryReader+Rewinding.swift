extension HistoryReader {
    /// Shortens ``history`` to the entries up to a time and an index. No file changes.
    ///
    /// - Parameters:
    ///   - time: Nanoseconds since 1970.
    ///   - index: The end of a backup, which keeps all views up to there. Nil also removes the views after the time.
    package mutating func rewind(to time: Int64, upTo index: UInt64? = nil) throws {
        guard let last = history.lastSnapshot(until: time, upTo: index ?? .max)?.position else {
            throw LogError.damaged("\(disk.path)/manifest-a", "a history has no snapshot before its cut")
        }
        // A snapshot has the time of its last update, so views of a later time may precede it.
        var end = index == nil ? (history.lastSnapshot(until: last.time - 1) ?? history.snapshots[0]).position : last
        let next = history.snapshots.first { $0.position.index > last.index }?.position ?? history.end
        try forEachRecord(from: end.index, to: min(index ?? .max, next.index)) { record in
            record.forEach { entry, position in
                // A view that the actor does not hear of leaves the time of the log as it is, but may raise the level.
                let canEndCut = entry.kind != .view || position.index == 1 || index != nil || entry.time <= time
                if position.time <= time, canEndCut { end = position }
            }
        }
        history.truncate(to: end)
    }

    /// Returns true if the group was created after a time, and has no updates.
    package func isCreated(after time: Int64) throws -> Bool {
        guard history.end.version == 0, history.snapshots.first?.position.index == 0 else { return false }
        var isLater = false
        try forEachRecord(from: 0, to: 1) { $0.forEachEntry { isLater = $0.time > time } }
        return isLater
    }
}

extension GroupHistory {
    /// Returns the last snapshot that has no update after a time, and no entry after an index.
    package func lastSnapshot(until time: Int64, upTo index: UInt64 = .max) -> Snapshot? {
        snapshots.last { $0.position.time <= time && $0.position.index <= index }
    }
}
