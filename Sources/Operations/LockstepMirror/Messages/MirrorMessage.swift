import Lockstep
import LockstepLog

/// The number by which a mirror and a member refer to one transfer of a group's log.
typealias StreamID = UInt64

/// A mirror's message to a member of the primary cluster.
@Wire
enum MirrorMessage: Codable, Sendable {
    /// Opens the main connection. The member answers with a welcome or a refusal.
    case hello(Greeting)
    /// Opens a second connection, on which no entries can delay a request for a lease.
    case helloForLeases(Greeting)
    /// Asks for a report, and for the entries that have been committed.
    case poll(round: UInt64, Lag, bytesReceived: Int)
    /// Asks for a group's entries after the end of an outline, or from a snapshot on if there is no outline.
    case follow(StreamID, group: String, LogOutline?)
    /// Ends a stream.
    case unfollow(StreamID)
    /// Asks for a snapshot at an index or after it, as soon as the member has one.
    case wantSnapshot(StreamID, from: UInt64, resuming: SnapshotProgress?)
    /// Answers ``MemberMessage/askLease(_:)`` with the time of that request.
    case grant(Int64)
    /// Stops the member for a planned promotion, or lets it serve again.
    case pause(Bool)
    /// The member must end for good, if it is still in the view of this number.
    case supersede(view: UInt64)
}
