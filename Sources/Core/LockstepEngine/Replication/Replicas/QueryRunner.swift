import LockstepLog

/// The part of a replica that answers queries.
package protocol QueryRunner: AnyObject {
    /// True if a query has proved to be short.
    func isShort(_ query: OutgoingQuery) -> Bool

    /// Answers queries from the updates delivered so far.
    func answer(_ queries: [OutgoingQuery])

    /// Returns the state for a reader that holds the poller's state lock; nil if the reader would have to wait. This member holds its lease.
    ///
    /// - Parameter hasDeliveredAll: True if every message that this member has received is delivered.
    func lendState(place: Int, hasDeliveredAll: Bool) -> LeasedState?

    /// Runs a call to this member alone, between two updates, perhaps later.
    func serve(_ call: MemberCall)
}

/// The part of an actor's replica that lets leased reads pass the pending updates of other keys. `docs/internals/reads.md` has the rules.
protocol LeasedReadRunner: AnyObject {
    /// The state as it is now.
    var leasedState: LeasedState { get }

    /// Marks the keys of pending updates, and returns all marks; nil if any state may change.
    ///
    /// - Parameters:
    ///   - records: The records that have become pending since the last call of this method.
    ///   - applied: The index of the last entry that has run.
    func markKeys(of records: [LogRecord], after applied: UInt64) -> PendingKeys?

    /// Answers those queries whose keys are not marked, and leaves the other queries unanswered.
    ///
    /// - Parameters:
    ///   - queries: The leased queries.
    ///   - marks: The result of the last call of ``markKeys(of:after:)``.
    func answer(_ queries: [OutgoingQuery], passing marks: PendingKeys)
}
