/// A bug that a simulation injects into the shards, to see that its checkers notice.
package enum ShardBug: String, CaseIterable, Sendable {
    /// A query reads a slot that is lent.
    case readLent = "read-lent"
    /// An update changes a slot that is lent.
    case writeLent = "write-lent"
    /// A slot arrives without the mark that it is lent.
    case loanStays = "loan-stays"
    /// A slot moves without the calls that wait for it.
    case queueStays = "queue-stays"
    /// The target of a move serves a slot before its last part.
    case ownEarly = "own-early"
    /// A shard answers queries for a slot that it has given away.
    case readLeaving = "read-leaving"
    /// Updates visit their slots in different orders.
    case anyOrder = "any-order"
    /// Borrowed entries go to the shard that had the slot first, instead of following it.
    case backToLender = "back-to-lender"
    /// A pipelined call does not wait for an earlier call that names the same slot among others.
    case pipeline
    /// A direct call runs although the shard has refused an earlier call of its generation.
    case noGeneration = "no-generation"
    /// A new release does not migrate the entries that it receives.
    case noMigration = "no-migration"
    /// A new release sends migrated entries while members of the old release remain.
    case newFormEarly = "new-form-early"
    /// Each replica removes the entries of its own part, whichever replica's part is sent.
    case ownParts = "own-parts"
    /// The timers of a key stay in the shard in which they were set.
    case timersStay = "timers-stay"
    /// A key's call does not wait for the calls that the key has left in other shards.
    case lastCallStays = "last-call-stays"
    /// The changes of a borrowed key do not return with its loan.
    case changesStay = "changes-stay"
    /// A query passes the pending updates of its own keys.
    case noMarks = "no-marks"
    /// A query of several shards does not check that its copies are still valid.
    case noValidation = "no-validation"
}
