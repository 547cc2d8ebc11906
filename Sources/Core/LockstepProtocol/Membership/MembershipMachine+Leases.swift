import LockstepFabric

// Leased reads and holds: the rules of `Leases`, in the machine.
extension MembershipMachine {
    /// The time, by the clock of ``step(now:)``, until which no later view can have begun without this member:
    /// `.max` if it is alone. A member that has wedged its view must not rely on the lease.
    ///
    /// Check this after the read has finished waiting, not before.
    package var leaseEnd: Int64 {
        guard role == .member, phase == .running else { return .min }
        return leases.end(grantedBy: view.members, besides: me)
    }

    /// The last time, by the clock of ``step(now:)``, at which no view without this member can have been decided: `.max` if it
    /// is alone. The member's holds last for a time from then on, and the cluster waits longer before it passes them on.
    ///
    /// Unlike a lease, this needs only a majority of the voters, and advances during a view change.
    package var holdsConfirmedAt: Int64 {
        role == .member && phase == .running && view.members.count == 1 ? .max : confirmedAt
    }

    /// Records the grants of the other members.
    mutating func takeGrants() {
        guard role == .member else { return }
        for member in view.members where member != me {
            if let echo = row(of: member)?.echo(of: me.peer) { leases.noteTaken(echo, from: member) }
        }
    }

    /// Advances ``holdsConfirmedAt`` to the latest heartbeat that a majority has confirmed.
    ///
    /// This must follow both ``takeGrants()`` and the reading of decisions. A voter publishes a decision before any echo of the
    /// next view, so the voters that are counted are never older than the echoes.
    mutating func confirmHolds() {
        guard role == .member else { return }
        let own = confirmsHolds(of: me.peer) ? detector.lastStep : .min
        let times = view.members.map { $0 == me ? own : leases.confirmed(by: $0) }
        for time in times.sorted(by: >) where time > confirmedAt {
            let confirming = PeerSet(zip(view.members, times).filter { $1 >= time }.map(\.0.peer))
            if isMajority(besides: dead, { confirming.contains($0.peer) }) { confirmedAt = time }
        }
    }

    /// Returns true if a peer is a member, and this member has accepted no view without it.
    func confirmsHolds(of peer: Peer) -> Bool {
        guard role == .member, view.members.contains(where: { $0.peer == peer && row(of: $0) != nil }) else {
            return false
        }
        switch phase {
        case .installing, .running: return true
        case .leaving: return false
        case .wedging, .wedged:
            guard rules.contains(.confirm) else { return false }
            return ballots.acceptedSurvivors?.contains(peer) != false
        }
    }

    /// Returns the peer's record if this member grants it a lease: a promise not to go on without it. A member grants
    /// none while it suspects a peer or has begun to wedge.
    func grants(_ peer: Peer) -> MemberRecord? {
        guard role == .member, phase == .installing || phase == .running, suspects.isEmpty else { return nil }
        return view.members.first { $0.peer == peer && detector.row(of: $0) != nil }
    }

    /// Returns true if a member that would be left out may still hold a lease; the machine checks again when the lease
    /// ends. A dead or wedged member answers no queries.
    mutating func mayBeRead(without survivors: [MemberRecord]) -> Bool {
        guard rules.contains(.grant) else { return false }
        let ends = view.members.filter { !survivors.contains($0) }.compactMap { member in
            detector.isDead(member) || slot(of: member)?.isWedged == true
                ? nil : leases.waitsFor(member, timeout: row(of: member)?.timeout ?? 0)
        }
        grantsEnd = ends.max()
        return grantsEnd != nil
    }
}
