import Lockstep

extension Group {
    /// True if this process has a replica of the group.
    var isLocal: Bool { members.contains { [incarnation] in $0.incarnation == incarnation } }
    /// True if this process has the group's first replica, and so does its background work.
    var isLedHere: Bool { incarnation != nil && members.first?.incarnation == incarnation }
}
