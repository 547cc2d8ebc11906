/// The counters of a replica.
///
/// The type is not nested in the generic replica: Swift would then instantiate it at run time, for each message.
struct ReplicaCounts {
    var updates: UInt64 = 0
    /// Queries answered in this turn.
    var answered = 0
    /// The messages of each replica in this view, by its place.
    var executed: [UInt64] = []
    /// The messages of this view that all replicas have passed over, by their senders' places and their numbers.
    var skipped: [(place: Int, number: UInt64)] = []
    /// The number of entries in the log whose methods do not run.
    var skippedEntries = 0

    /// Notes that a sender's last counted message has not run.
    mutating func noteSkipped(of place: Int) { skipped.append((place, executed[place] - 1)) }
}
