import LockstepFabric

// Leased reads: the rules of `Leases`, in the machine.
extension MembershipMachine {
    /// The time, by the clock of ``step(now:)``, until which no later view can have begun without this member:
    /// `.max` if it is alone. A member that has wedged its view must not rely on the lease.
    ///
    /// Check this after the read has finished waiting, not before.
    package var leaseEnd: Int64 {
        guard role == .member, phase == .running else { return .min }
        return leases.end(grantedBy: view.members, besides: me)
    }

    /// Records the lease grants of the other members.
    mutating func takeGrants() {
        guard role == .member else { return }
        for member in view.members where member != me {
            guard let echo = row(of: member)?.echo(of: me.peer), echo.isGrant else { continue }
            leases.noteTaken(echo.beat, from: member)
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
