import LockstepFabric

// Leaves out a member that is heard and delays the others. `docs/internals/slow-members.md` has the rules.
extension MembershipMachine {
    /// Publishes this member's complaints about the present view. They stay as they are once the view is wedged.
    package mutating func note(_ complaints: Complaints) {
        if role == .member, phase == .running { own.write(complaints) }
    }

    /// Notes whether a thread of this node is in one long step, such as an update. A busy member is not demoted: the other
    /// replicas may need as long, and the host has a time limit of its own for such steps.
    package mutating func noteBusy(_ isBusy: Bool) {
        if isBusy != own.reader.isBusy { own.write(isBusy ? 1 : 0, at: layout.busy) }
    }

    /// The members of which a majority complains, whether or not they can be demoted.
    package var slowMembers: [MemberRecord] { members(thatMostCall: \.slow, atLeast: 1) }

    /// The member that the next view leaves out as slow, provided that all other members survive.
    var memberToDemote: MemberRecord? {
        guard rules.contains(.demotion) else { return nil }
        // One complaint is never enough, because a member with a bad link finds all other members slow.
        return members(thatMostCall: \.demotable, atLeast: 2).first { member in
            let rest = view.members.filter { $0 != member }
            return row(of: member)?.isBusy == false && view.isMajority(rest.contains) && surplus(of: rest) > 0
        }
    }

    /// Returns the members that more than half of their observers have in one of their sets. A member does not judge itself.
    private func members(thatMostCall set: (Complaints) -> PeerSet, atLeast least: Int) -> [MemberRecord] {
        let named = view.members.reduce(PeerSet()) { $0.union(set(complaints(of: $1))) }
        // The fast path: an idle leader runs this in every step.
        guard !named.isEmpty else { return [] }
        return view.members.filter { member in
            guard named.contains(member.peer) else { return false }
            let opinions = view.members.filter { $0 != member }.map { complaints(of: $0) }
            let complainers = opinions.count { set($0).contains(member.peer) }
            let observers = opinions.count { $0.observed.contains(member.peer) }
            return complainers >= least && 2 * complainers > observers
        }
    }

    /// Returns the complaints of a member, if they count. A row that has not installed this view may describe the previous view.
    private func complaints(of member: MemberRecord) -> Complaints {
        guard view.votes(member), let row = row(of: member), row.slot(view.number).isInstalled else {
            return Complaints()
        }
        return row.complaints
    }
}
