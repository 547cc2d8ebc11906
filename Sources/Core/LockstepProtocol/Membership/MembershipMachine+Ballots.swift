import LockstepFabric

// Rules 4 to 6: choosing a leader, promising, proposing, accepting and deciding.
extension MembershipMachine {
    /// The lowest rank that may lead. In a lasting dispute, the members with the fewest suspects come first.
    var leader: Int? {
        let ranks = view.members.indices
        guard isArbitrating else { return ranks.first { mayLead(view.members[$0]) } }
        return ranks.filter { mayLead(view.members[$0]) }.min {
            suspects(of: view.members[$0]).count < suspects(of: view.members[$1]).count
        }
    }

    /// Returns true if a member votes, is heard by this member, and hears a majority.
    private func mayLead(_ member: MemberRecord) -> Bool {
        guard view.votes(member), hears(member), let row = row(of: member) else { return false }
        let suspects = suspects(of: member)
        return isMajority(besides: row.dead) { !suspects.contains($0.peer) }
    }

    var highestPromise: UInt64 {
        view.members.reduce(0) { max($0, slot(of: $1)?.promised ?? 0) }
    }

    mutating func promise(_ ballot: UInt64) { own.write(ballot, at: \.promised, of: view.number) }

    /// Raises this member's promise to the highest in any row; false if there is none higher.
    mutating func raisePromise() -> Bool {
        guard highestPromise > ownSlot.promised else { return false }
        promise(highestPromise)
        return true
    }

    /// Takes a ballot for this member, and proposes in it when every member that is heard has promised it.
    mutating func lead() -> Bool {
        let blockedSince = ballots.blockedSince.take()
        guard leader == rank else { return false }
        let promised = ownSlot.promised
        guard view.owner(of: promised) == rank else { return outbid(promised) }
        guard ownSlot.accepted != promised, let followers = followers(in: promised) else { return false }
        let found = adoptable(from: followers)
        if found == nil, mayBeReconciled(followers) { return false }
        guard let decision = found ?? fresh(from: followers) else { return noteBlocked(since: blockedSince) }
        write(decision, promised)
        return true
    }

    /// Gives up a view of several hosts that has a majority and no possible successor, so that the nodes can found a new cluster.
    /// That happens if the only replicas of a group are silent, or if the members that reach each other are no majority.
    private mutating func noteBlocked(since earlier: Int64?) -> Bool {
        // The wait for a lease ends without help, and follows the timeout of the lease's holder.
        guard grantsEnd == nil else { return false }
        let since = earlier ?? detector.awake
        ballots.blockedSince = since
        guard view.voters != nil, detector.awake - since >= settings.blockedTimeout else { return false }
        return end(.abandoned(view: view.number))
    }

    /// Takes a higher ballot, at once the first time, and later after waiting for longer than a ballot takes, so that
    /// of two leaders the lower one wins.
    private mutating func outbid(_ promised: UInt64) -> Bool {
        guard detector.awake >= ballots.retryAt else { return false }
        ballots.tries += 1
        ballots.retryAt = detector.awake + settings.backoff * (1 + Int64(rank)) * min(ballots.tries, 8)
        promise(view.ballot(of: rank, above: promised))
        return true
    }

    /// Returns the members that this member hears, if all of them are wedged and have promised exactly this ballot, and
    /// they are a majority.
    func followers(in ballot: UInt64) -> [MemberRecord]? {
        let heard = view.members.filter { hears($0) }
        let areReady = heard.allSatisfy { member in
            slot(of: member).map { $0.isWedged && $0.promised == ballot } ?? false
        }
        return areReady && isMajority(besides: dead) { heard.contains($0) } ? heard : nil
    }

    /// Returns the decision accepted in the highest ballot, counting dead members too: `.some(nil)` if it cannot be
    /// read yet.
    private func adoptable(from followers: [MemberRecord]) -> Decision?? {
        guard rules.contains(.adopt) else { return nil }
        let buried = rules.contains(.deadValue) ? view.members.filter { dead.contains($0.peer) } : []
        let slots = (followers + buried).compactMap { slot(of: $0) }.filter { $0.accepted > 0 }
        guard let highest = slots.max(by: { $0.accepted < $1.accepted }) else { return nil }
        return .some(highest.proposal(highest.accepted))
    }

    private mutating func write(_ decision: Decision, _ ballot: UInt64) {
        own.write(proposal: decision.words, ballot, of: view.number, besideTheLast: rules.contains(.halfWritten))
        own.write(ballot, at: \.accepted, of: view.number)
        ballots.acceptedSurvivors = decision.survivors
    }

    /// Accepts the proposal of a ballot's owner, unless a higher ballot was promised.
    mutating func accept() -> Bool {
        let promised = ownSlot.promised
        let accepted = ownSlot.accepted
        for (rank, member) in view.members.enumerated() where rank != self.rank {
            guard let slot = slot(of: member), slot.accepted > accepted, view.owner(of: slot.accepted) == rank else {
                continue
            }
            let ballot = slot.accepted
            guard ballot >= promised || !rules.contains(.promise), let decision = slot.proposal(ballot) else {
                continue
            }
            promise(max(ballot, promised))
            write(decision, ballot)
            return true
        }
        return false
    }

    /// Decides on a proposal that a majority of the rows accepted in the same ballot. A dead member may be left out of
    /// the count unless it promised a higher ballot: that promise may have led to another decision.
    mutating func decide() -> Bool {
        for slot in view.members.compactMap({ slot(of: $0) }) where slot.accepted > 0 {
            let silent = rules.contains(.deadPromise) ? dead(withoutPromiseAbove: slot.accepted) : dead
            let isDecided = isMajority(besides: silent) { member in
                let accepted = self.slot(of: member)?.accepted ?? 0
                return accepted == slot.accepted || accepted > 0 && !rules.contains(.sameBallot)
            }
            if isDecided, let decision = slot.proposal(slot.accepted) { return settle(decision) }
        }
        return false
    }

    private func dead(withoutPromiseAbove ballot: UInt64) -> PeerSet {
        guard !dead.isEmpty else { return dead }
        let members = view.members.filter { member in
            guard dead.contains(member.peer) else { return false }
            let promised = slot(of: member)?.promised ?? 0
            return promised <= ballot
        }
        return PeerSet(members.map(\.peer))
    }
}
