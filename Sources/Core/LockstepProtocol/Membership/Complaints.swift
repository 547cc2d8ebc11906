import LockstepFabric

/// One member's opinion on the speed of the members of its view. A complaint alone changes no view.
package struct Complaints: Hashable, Sendable {
    /// The members that this member can judge: those that it finds slow, and those that it has measured lately and that have no group
    /// without it.
    package var observed: PeerSet
    /// The observed members that delay the others.
    package var slow: PeerSet
    /// The slow members without which the cluster and all groups can go on, if no other member is lost.
    package var demotable: PeerSet

    package init(observed: PeerSet = PeerSet(), slow: PeerSet = PeerSet(), demotable: PeerSet = PeerSet()) {
        self.observed = observed
        self.slow = slow
        self.demotable = demotable
    }

    package func union(_ other: Complaints) -> Complaints {
        Complaints(
            observed: observed.union(other.observed), slow: slow.union(other.slow),
            demotable: demotable.union(other.demotable))
    }
}
