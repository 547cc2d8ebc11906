import LockstepLog

extension PastPoint {
    /// Returns true if no update before a position lies after this point.
    func includes(_ position: LogPosition) -> Bool {
        switch self {
        case .version(let version): position.version <= version
        case .time(let time): position.time <= time.nanoseconds
        }
    }

    /// Returns true if all updates that follow the given one lie after this point.
    func isStable(after last: UpdateReceipt) -> Bool {
        switch self {
        case .version(let version): version <= last.version
        case .time(let time): time < last.time
        }
    }

    /// Returns the nearest snapshot before this point.
    func snapshot(in history: GroupHistory, of group: GroupID) throws(LockstepError) -> Snapshot {
        if let snapshot = history.snapshots.last(where: { includes($0.position) }) { return snapshot }
        let first = history.snapshots.first?.position ?? history.end
        throw LockstepError(
            .historyUnavailable,
            """
            The log of "\(group)" begins at version \(first.version) (\(first.time) ns), after \(self). Ask for a \
            later point, or keep more history with `snapshots.retention`.
            """)
    }

    /// Returns the error for any use of a handle to the past but a query.
    package func refusal(in group: GroupID) -> LockstepError {
        LockstepError(
            .unsupported,
            "This handle shows \"\(group)\" as of \(self), and answers only plain queries. Use the handle without `at`."
        )
    }
}

extension HistoryReader {
    private struct PointReached: Error {}

    /// Visits the records between two indices, as far as they lie before a point.
    func forEachRecord(
        from first: UInt64, to last: UInt64 = .max, upTo point: PastPoint, _ body: (LogRecord) throws -> Void
    ) throws {
        do {
            try forEachJoinedRecord(from: first, to: last) { record in
                // A view after the last update may not be committed.
                let (head, tail) = record.split {
                    point.includes($1) && ($0.kind != .view || point != .version($1.version))
                }
                try body(head)
                if !tail.isEmpty { throw PointReached() }
            }
        } catch is PointReached {}
    }
}
