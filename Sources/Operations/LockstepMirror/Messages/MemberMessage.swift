import Lockstep
import LockstepLog

/// A member's message to its mirror.
@Wire
enum MemberMessage: Codable, Sendable {
    /// The member accepts the mirror, and names its fence. `isBound` is false if the member has no mirror yet.
    case welcome(Mirroring.Policy, promotions: Int, isBound: Bool)
    /// The member has recorded whether it is paused.
    case paused(Bool)
    /// The member will never serve this mirror.
    case refusal(String, isReplaced: Bool)
    /// Asks for a lease. The time is that of the member's monotonic clock.
    case askLease(Int64)
    /// Answers a poll.
    case report(Report)
    /// The entries of a stream begin at a position, and not at the end of the mirror's log.
    case begin(StreamID, LogPosition, LogOutline)
    /// The group's schema, its vote and the list of its skipped entries.
    case metadata(StreamID, [UInt8])
    /// The next committed entries of a stream.
    case record(StreamID, start: LogPosition, end: LogPosition, [UInt8])
    /// Begins a snapshot, or goes on with one. Its frames follow. One snapshot at a time is on its way.
    case snapshot(StreamID, Snapshot, isResumed: Bool)
    /// The next bytes of the current file of the snapshot.
    case frame([UInt8])
    /// Ends a layer or a database file. The snapshot is complete after its last layer.
    case layerEnd
    /// The member's log lacks entries that the mirror has.
    case diverged(StreamID)
    /// The member cannot go on with a stream.
    case dropped(StreamID)
    /// Answers the request to end. False if the member's view has changed. The member may have ended all the same.
    case superseded(Bool)
}
