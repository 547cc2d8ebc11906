import LockstepLog

/// The part of an actor's replica that runs the entries of a durable group's log.
protocol LogRunner: AnyObject {
    /// The entries of a durable group whose methods do not run.
    var skippedEntries: Set<LogEntryID> { get set }

    /// Runs the entries of a durable group's record, and answers the callers that wait for them, by their indices.
    /// Stops early if `slice` ends, but not before the first entry. Returns the index of the last entry that has run.
    @discardableResult
    func run(_ record: LogRecord, _ callers: [WaitingCallers.Entry], within slice: ReplaySlice?) -> UInt64

    /// Captures the state for a snapshot.
    func captureLogged() -> LoggedState

    /// Begins to load a snapshot. The snapshot and the records after it stay hidden from tasks and other members.
    ///
    /// - Returns: A closure that decodes the state on any thread. Its result puts that state in place, on the actor's thread.
    func beginReplay(from state: LoggedState) throws -> @Sendable () throws -> @Sendable () -> Void

    /// Hides the next records from tasks and other members, as in a replay. `executed` is as in ``endReplay(executed:)``.
    func resumeReplay(executed: [UInt64])

    /// Ends a replay. `executed` counts the messages of each replica in the present view.
    func endReplay(executed: [UInt64])
}
