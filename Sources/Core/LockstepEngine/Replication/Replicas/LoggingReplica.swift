import LockstepLog

/// The replica of a durable group, as the poller sees it. The replica logs the delivered updates before its actor runs them.
package protocol LoggingReplica: StatefulReplica {
    var log: GroupLog { get }

    /// The replica's use of the log; nil while this node has no replica.
    var session: LogSession? { get }

    /// The session of a loaded replica that lacks only entries; nil if the next state transfer must load the replica.
    var continuedSession: LogSession? { get }

    /// True once the replica is loaded, and runs new updates.
    var isLive: Bool { get }

    /// The progress of loading the replica; nil at other times.
    var load: GroupStatus.Load? { get }

    /// One bit for the place of each holder; nil until the holder set is established.
    var holders: UInt64? { get }

    /// True if the holder set is thin, so that entries wait for their marks.
    var awaitsMarks: Bool { get }

    /// Whether each proposed holder has recorded its vote, by its place; empty unless the group waits for votes.
    var hasVoted: [Int: Bool] { get }

    /// True while too few replicas have the state for a holder set.
    var lacksHolders: Bool { get }

    /// Runs a closure on the actor's thread, after the delivered entries are committed and have run.
    func commandOnceCommitted(_ body: @escaping @Sendable (ActorRunner) -> Void)

    /// Records on disk how far this replica is compared with the replicas of other builds.
    func note(_ comparison: StoredGroup.Comparison?)

    /// Follows the catalogue's record of the group.
    func follow(_ entry: DurableEntry, in view: ClusterView, among replicas: [ClusterView.Member])

    /// Takes those leased queries that need not wait for the delivery of the received messages. This member holds its lease.
    func takeLeased(from queries: inout UnorderedQueries, place: Int)

    /// Queues the delivered entries for the disk.
    func flush()

    /// Runs `body` when the poller has run the committed entries that came during the load, unless the replica is discarded first.
    func whenCaughtUp(_ body: @escaping () -> Void)

    /// Answers a reply with the version of a snapshot that has not begun yet.
    func requestSnapshot(_ reply: PendingReply, whole: Bool)

    /// Writes a snapshot of the whole log, because the node has left. The next release then has no update to run. `done` must not block.
    func retire(then done: @escaping @Sendable () -> Void)

    /// Fails the callers of all held updates and queries. The updates may still run.
    func failCallers(_ unknown: LockstepError, queries error: LockstepError)

    /// Discards the replica. The next one is loaded from the log.
    func unload()
}
