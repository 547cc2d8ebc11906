import Lockstep

/// The record that a node's data directory keeps of its mirror.
struct NodeRecord: Codable, Sendable, Equatable {
    /// The ID of the only mirror whose leases count. A second mirror would go on granting after the first was promoted.
    var mirror: UInt64?
    /// The IDs of the mirrors that an operator has declared lost.
    var replaced: Set<UInt64> = []
    /// The mirror's latest session, by which the node recognizes an outdated copy of the mirror's directory.
    var session: UInt64 = 0
    /// True during a planned promotion.
    var isPaused = false
    /// The highest number of promotions among the groups that the directory has had.
    var promotions = 0
    /// The fence that the mirror knows of. A promotion relies on this fence, so another fence counts only when the mirror
    /// has heard of it.
    var policy: Mirroring.Policy?
    /// The time up to which the mirror had all updates when it fell behind, in nanoseconds since 1970.
    var mirroredUntil: Int64?
}
