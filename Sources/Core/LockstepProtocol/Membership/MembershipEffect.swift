import LockstepFabric

/// An action that the membership machine asks of its host. The host performs the actions in order.
package enum MembershipEffect: Hashable, Sendable {
    /// Push these ranges, one after the other.
    case push([Range<Int>], to: PeerSet)
    /// Stop sending and receiving in every group of the view, and then report the received positions:
    /// ``MembershipMachine/noteWedged(_:)``. If the view is still being installed, give up its state transfer.
    case wedge(view: UInt64)
    /// Deliver exactly to the trims, drop the rest, and install the next view:
    /// ``MembershipMachine/noteInstalled(_:)``.
    case install(Installation)
    /// Every member has installed the view. Rings and counter rows of the view before may be written again, so groups
    /// begin to send.
    case formed(view: UInt64)
    /// Stop: the others go on without this incarnation.
    case excluded(Exclusion)
    /// Reports whether a majority of the view is heard. Without one, deliver and acknowledge nothing new.
    case majority(Bool)
    /// The members of the view that are not heard, reported when the set changes.
    case suspects(PeerSet)
    /// The silent members that the next view waits for, because only they have the state of some group. Reported when
    /// the set changes.
    case awaits(PeerSet)
}

/// A view that follows another.
package struct Installation: Hashable, Sendable {
    package let view: MembershipView
    package let previous: MembershipView
    package let decision: Decision

    package var left: [MemberRecord] { gone.filter { decision.leavers.contains($0.peer) } }
    package var failed: [MemberRecord] { unasked.filter { decision.dead.contains($0.peer) } }
    package var silent: [MemberRecord] { unasked.filter { !decision.dead.union(decision.slow).contains($0.peer) } }
    package var slow: [MemberRecord] { gone.filter { decision.slow.contains($0.peer) } }
    package var joined: [MemberRecord] { decision.newcomers }

    private var unasked: [MemberRecord] { gone.filter { !decision.leavers.contains($0.peer) } }

    private var gone: [MemberRecord] { previous.members.filter { !decision.survivors.contains($0.peer) } }

    /// Returns the trim of a group of the previous view; position 0 if no survivor knew the group.
    package func trim(of group: Int) -> Decision.Trim {
        decision.trims.first { $0.group == group } ?? Decision.Trim(group: group, position: 0)
    }
}

/// The reason why a node is out of the cluster.
package enum Exclusion: Hashable, Sendable {
    /// The member left at its own request.
    case left
    /// The members of a view decided on the next without it.
    case replaced(view: UInt64)
    /// The members of a view decided on the next without it, because it delayed them.
    case demoted(view: UInt64)
    /// The node was away for so long that no member still has the decision of its view.
    case forgotten(view: UInt64)
    /// The member has given up a view that cannot continue, and knows no decision on the next view.
    case abandoned(view: UInt64)
}
