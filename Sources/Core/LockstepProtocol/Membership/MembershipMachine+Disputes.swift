import LockstepFabric

// Chooses the survivors when members disagree on which of them are silent. `docs/internals/models/membership/arbiter.pml` checks the rules.
extension MembershipMachine {
    /// True if the view has been wedged for so long that a dispute is decided, and no longer waited out.
    var isArbitrating: Bool {
        guard rules.contains(.arbiter), let wedgedAt = ballots.wedgedAt else { return false }
        return detector.awake - wedgedAt >= settings.disputeTimeout
    }

    /// True in the first timeout of a view change. Nearly all changes end before the next heartbeat, which carries the probe.
    var isProbingLinks: Bool {
        guard let wedgedAt = ballots.wedgedAt else { return false }
        return detector.awake - wedgedAt < settings.timeout
    }

    /// Pushes a part of the row again that fills several packets. A member whose link drops large packets then falls silent to all
    /// members, and not only to the one member that has sent it large updates.
    mutating func probeLinks() {
        guard rules.contains(.arbiter) else { return }
        let twoJumboFrames = 18_000
        let range = layout.slot(view.number).report.range.prefix(twoJumboFrames)
        effects.append(.push([range], to: detector.connected))
    }

    func suspects(of member: MemberRecord) -> PeerSet {
        member == me ? suspects : row(of: member)?.suspects ?? PeerSet()
    }

    /// Records the suspicions in the rows of the members that are heard.
    mutating func noteDisputes() {
        disputes.keep(since: detector.awake - settings.disputeMemory, in: view)
        let heard = view.members.filter { hears($0) && slot(of: $0)?.tagged == view.number }
        // Every member keeps this time, so that a leader which takes over does not wait for the same dispute again.
        ballots.accusedSince = isAccusation(among: heard) ? ballots.accusedSince ?? detector.awake : nil
        for accuser in heard {
            let accused = suspects(of: accuser)
            for member in view.members where accused.contains(member.peer) {
                disputes.note(accuser.incarnation, member.incarnation, at: detector.awake)
            }
        }
    }

    /// Returns true if the leader waits for a dispute to end by itself, as it does after a pause or a few lost packets.
    func mayBeReconciled(_ followers: [MemberRecord]) -> Bool {
        let isAccused = isAccusation(among: followers)
        let isLasting = ballots.accusedSince.map { detector.awake - $0 >= settings.timeout } == true
        if isAccused, !isLasting { return true }
        guard rules.contains(.arbiter), !isArbitrating else { return false }
        return isAccused || isSuspectHeard(by: followers)
    }

    /// Returns followers that do not accuse each other, preferring those with the least blame. If they are no majority, drops
    /// the most accused followers instead until no accusation remains.
    ///
    /// Returns nil if this leader would be left out together with a member that others hear. One of those others has to lead.
    func compatible(_ followers: [MemberRecord]) -> [MemberRecord]? {
        var taken: [MemberRecord] = []
        for next in inOrderOfPreference(followers) {
            if !taken.contains(where: { isAccusation(between: $0, and: next) }) { taken.append(next) }
        }
        if !isMajority(besides: dead, { taken.contains($0) }) { taken = withoutMostAccused(followers) }
        guard taken.contains(me) || !isSuspectHeard(by: followers) else { return nil }
        return view.members.filter { taken.contains($0) }
    }

    /// Sorts voters before other members, and then by the number of opponents. A tie goes against a member that lacks groups,
    /// which cannot serve alone, then against the first rank, and then against the higher rank.
    private func inOrderOfPreference(_ followers: [MemberRecord]) -> [MemberRecord] {
        func blame(_ member: MemberRecord) -> (role: Int, opponents: Int, lack: Int, rank: Int) {
            let role = view.votes(member) ? 0 : 1
            let rank = view.rank(of: member) ?? 0
            guard rules.contains(.arbiter) else { return (role, member == me ? 0 : 1, 0, rank) }
            let lack = slot(of: member)?.lacksGroups == true ? 1 : 0
            return (role, disputes.opponentCount(of: member.incarnation), lack, rank == 0 ? view.members.count : rank)
        }
        return followers.map { (member: $0, blame: blame($0)) }.sorted { $0.blame < $1.blame }.map(\.member)
    }

    /// Returns true if a follower hears a member that this leader suspects, and whose death no kernel has reported.
    private func isSuspectHeard(by followers: [MemberRecord]) -> Bool {
        let silent = followers.reduce(suspects) { $0.subtracting(row(of: $1)?.dead ?? PeerSet()) }
        return followers.contains { !silent.subtracting(suspects(of: $0)).isEmpty }
    }

    private func isAccusation(among members: [MemberRecord]) -> Bool {
        members.contains { one in members.contains { isAccusation(between: one, and: $0) } }
    }

    private func isAccusation(between one: MemberRecord, and other: MemberRecord) -> Bool {
        suspects(of: one).contains(other.peer) || suspects(of: other).contains(one.peer)
    }

    private func withoutMostAccused(_ followers: [MemberRecord]) -> [MemberRecord] {
        var rest = followers
        func accusations(_ member: MemberRecord) -> Int {
            rest.count { $0 != member && isAccusation(between: $0, and: member) }
        }
        while let index = rest.indices.filter({ rest[$0] != me }).max(by: {
            accusations(rest[$0]) < accusations(rest[$1])
        }),
            accusations(rest[index]) > 0
        {
            rest.remove(at: index)
        }
        return rest
    }
}
