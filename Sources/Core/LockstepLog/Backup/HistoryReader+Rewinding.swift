extension HistoryReader {
    /// Shortens ``history`` to the cut of a backup, which keeps all views up to an index. No file changes.
    ///
    /// - Parameter time: The time of the last updates that stay, in nanoseconds since 1970.
    mutating func cut(at time: Int64, upTo index: UInt64) throws {
        let (last, next) = try snapshots(around: time, upTo: index)
        try truncate(from: last, upTo: min(index, next.index)) { _, position in position.time <= time }
    }

    /// Shortens ``history`` to the updates and the views up to a time, in nanoseconds since 1970. No file changes.
    package mutating func rewind(to time: Int64) throws {
        let (last, next) = try snapshots(around: time, upTo: .max)
        // A snapshot has the time of its last update, so views of a later time may precede it.
        let start = history.lastSnapshot(until: last.time - 1) ?? history.snapshots[0]
        try truncate(from: start.position, upTo: next.index) { entry, position in
            // A view that the actor does not hear of leaves the time of the log as it is, but may raise the level.
            let isLaterView = entry.kind == .view && position.index > 1 && entry.time > time
            return position.time <= time && !isLaterView
        }
    }

    /// Returns the position of the last snapshot up to a time and an index, and that of the next snapshot or of the end.
    private func snapshots(around time: Int64, upTo index: UInt64) throws -> (last: LogPosition, next: LogPosition) {
        guard let last = history.lastSnapshot(until: time, upTo: index)?.position else {
            throw LogError.damaged("\(disk.path)/manifest-a", "a history has no snapshot before its cut")
        }
        return (last, history.snapshots.first { $0.position.index > last.index }?.position ?? history.end)
    }

    /// Ends the history with the last entry of a range that stays, or else at the start of that range.
    private mutating func truncate(from start: LogPosition, upTo index: UInt64, stays: (LogEntry, LogPosition) -> Bool)
        throws
    {
        var end = start
        try forEachRecord(from: start.index, to: index) { record in
            record.forEach { entry, position in if stays(entry, position) { end = position } }
        }
        history.truncate(to: end)
    }

    /// Returns true if the group was created after a time, and has no updates.
    package func isCreated(after time: Int64) throws -> Bool {
        guard history.end.version == 0, let creation = try creationTime() else { return false }
        return creation > time
    }

    /// Returns the time of the group's first view, in nanoseconds since 1970; nil if the history lacks that view.
    package func creationTime() throws -> Int64? {
        guard history.snapshots.first?.position.index == 0 else { return nil }
        var time: Int64?
        try forEachRecord(from: 0, to: 1) { $0.forEachEntry { time = $0.time } }
        return time
    }
}

extension GroupHistory {
    /// Returns the last snapshot that has no update after a time, and no entry after an index.
    package func lastSnapshot(until time: Int64, upTo index: UInt64 = .max) -> Snapshot? {
        snapshots.last { $0.position.time <= time && $0.position.index <= index }
    }
}
