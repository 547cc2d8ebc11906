import LockstepFabric

// Rule 7: from a decision to the next view, and reading both from the rows.
extension MembershipMachine {
    /// Publishes a decision, and follows it.
    mutating func settle(_ decision: Decision) -> Bool {
        own.write(decision.words, to: \.decision, number: 0, of: view.number)
        own.write(1, at: \.decided, of: view.number)
        return enter(view.next(decision), decision)
    }

    private mutating func enter(_ next: MembershipView, _ decision: Decision) -> Bool {
        let previous = view
        let isJoining = role == .learner
        guard next.rank(of: me) != nil else {
            if isJoining {
                view = next
            } else if decision.leavers.contains(me.peer) {
                phase = .leaving(next: next)
            } else if decision.slow.contains(me.peer) {
                return end(.demoted(view: next.number))
            } else {
                return end(.replaced(view: next.number))
            }
            return true
        }
        firstHolders = decision.holders
        let installation = Installation(view: next, previous: previous, decision: decision)
        noteDecided(installation)
        view = next
        role = .member
        phase = .installing
        ballots = Ballots()
        hasFormed = false
        isChangeWanted = false
        wantedVoters = nil
        awaitedHolders = PeerSet()
        hasLostData = rules.contains(.channel) && next.members.contains { $0 != me && !detector.isConnected($0) }
        own.write(Complaints())
        own.begin(next.number)
        if firstHolders.contains(me.peer) { own.write(1, at: \.holding, of: next.number) }
        if isJoining { own.write(0, at: layout.ready) }
        effects.append(.install(installation))
        // A lease in this view needs the grant of every member, and a newcomer has given and taken none. Groups that
        // deliver only under a lease would wait for the next regular heartbeat.
        detector.makeBeatDue()
        noteSuspects()
        return true
    }

    /// Returns true if every member of `next` that is heard has begun that view.
    func isKnown(_ next: MembershipView) -> Bool {
        next.members.allSatisfy { member in
            guard hears(member) else { return true }
            let begun = row(of: member)?.slot(next.number).tagged ?? 0
            return begun >= next.number
        }
    }

    mutating func end(_ exclusion: Exclusion) -> Bool {
        role = .out(exclusion)
        effects.append(.excluded(exclusion))
        return true
    }

    // MARK: - Reading the rows

    package var isOut: Bool { if case .out = role { true } else { false } }

    /// Rule 2: true if this member hears a majority of the voters.
    package var hasMajority: Bool {
        !rules.contains(.stop) || isMajority(besides: dead) { !suspects.contains($0.peer) }
    }

    var rank: Int { view.rank(of: me) ?? view.members.count }

    /// Returns true if more than half of the voters match or, on one host, of the voters not in `dead`. A caller that leaves out
    /// the dead must read their rows, which no longer change.
    func isMajority(besides dead: PeerSet, _ isLikeThis: (MemberRecord) -> Bool) -> Bool {
        isMajority(isLikeThis) || !dead.isEmpty && view.isMajority(besides: dead, isLikeThis)
    }

    private func isMajority(_ isLikeThis: (MemberRecord) -> Bool) -> Bool {
        guard rules.contains(.votes) else { return 2 * view.members.count(where: isLikeThis) > view.members.count }
        // With the majority rule off, half of the voters suffice, so two halves can both decide.
        return view.isMajority(isLikeThis) || !rules.contains(.majority) && !view.isMajority { !isLikeThis($0) }
    }

    func hears(_ member: MemberRecord) -> Bool { member == me || detector.hears(member) }

    /// The ``stall`` of another member; 0 if its row cannot be read.
    package func stall(of member: MemberRecord) -> UInt64 { detector.row(of: member)?.stall ?? 0 }

    /// Returns another member's wall clock at its last heartbeat, and a time before that heartbeat by the clock of
    /// ``step(now:)``. Returns nil if the member has echoed no recent heartbeat of this node.
    package func wallClock(of member: MemberRecord) -> (time: Int64, readAfter: Int64)? {
        // The echo is read first, because it is written after the clock.
        guard let row = detector.row(of: member), let sent = leases.time(ofBeat: row.echo(of: me.peer).beat),
            case let time = row.wallClock, (1..<1 << 62).contains(time)
        else { return nil }
        return (Int64(time), sent)
    }

    func row(of member: MemberRecord) -> MembershipRow? {
        member == me ? own.reader : detector.row(of: member)
    }

    func slot(of member: MemberRecord) -> MembershipSlot? { row(of: member)?.slot(view.number) }

    var ownSlot: MembershipSlot { own.reader.slot(view.number) }

    /// Rule 8: returns a view so much later that this view's decision is no longer kept.
    func laterView() -> UInt64? {
        detector.firstAnswer { row in
            let tagged = row.slot(view.number).tagged
            return tagged > view.number ? tagged : nil
        }
    }

    /// Rule 6: returns this view's decision from any row. All members of the view that knew it may be dead, with only a
    /// node that joined later remaining.
    func publishedDecision() -> Decision? {
        detector.firstAnswer { $0.slot(view.number).decision }
    }
}
