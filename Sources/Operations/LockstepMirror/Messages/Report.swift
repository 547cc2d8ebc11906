import Lockstep
import LockstepLog

/// A member's answer to a poll. It has only the changes since the member's last report.
@Wire
struct Report: Codable, Sendable {
    /// The number of the poll that this report answers.
    let round: UInt64
    /// False if the member may have been left out of its cluster. The report then says nothing about groups.
    var isCurrent = false
    /// The member's wall clock before it has read the logs, in nanoseconds since 1970.
    let time: Int64
    /// The number of the member's view.
    let view: UInt64
    /// The incarnations of the members of that view that host groups.
    let hosts: [UInt64]
    /// True if the member has recorded on disk that it accepts no other mirror.
    let isBound: Bool
    /// The groups whose status is new or has changed.
    var changed: [String: LogStatus] = [:]
    /// The groups that the member no longer knows.
    var removed: [String] = []
    /// All deleted histories that the cluster remembers; nil if that list has not changed.
    var deleted: [DeletedHistory]?
    /// The revoked credentials, which a promotion must keep; nil if they have not changed.
    var revocations: Denials?
    /// The approximate bytes that the member has yet to send.
    var backlogBytes = 0
}
