import LockstepFabric

// Rule 5: a leader's proposal when nothing was accepted before.
extension MembershipMachine {
    /// True if the leader has reason to change a view in which no member is missing.
    var wantsChange: Bool {
        isChangeWanted || !leavers(among: view.members).isEmpty || !newcomers(besides: view.members).isEmpty
            || nextVoters(for: view.members) != nil
    }

    /// True if this member leaves, and no view can begin without it. Between hosts the other members then lack a majority. On one
    /// host this member alone votes, and has accepted nothing.
    var leavesWithoutView: Bool {
        guard role == .member, own.reader.isLeaving else { return false }
        guard view.voters == nil else { return !view.isMajority { $0 != me && !dead.contains($0.peer) } }
        return !hasAccepted && view.members.allSatisfy { view.votes($0) == ($0 == me) }
            && leavers(among: view.members).isEmpty
    }

    /// Returns a new proposal; nil if it would lack a majority or a member with the state, or if a member that is left
    /// out may still answer queries.
    mutating func fresh(from followers: [MemberRecord]) -> Decision? {
        guard let compatible = compatible(followers) else { return nil }
        // A member that leaves voluntarily takes part in this decision, so it counts.
        guard isMajority(besides: dead, { compatible.contains($0) }) || !rules.contains(.quorum) else { return nil }
        guard let reports = reports(of: compatible) else { return nil }
        note(awaited: holders(of: reports, missingIn: compatible))
        guard awaitedHolders.isEmpty else { return nil }
        let receivedAtWedge = reports.mapValues(\.receivedAtWedge)
        var leavers = leavers(among: compatible)
        leavers = leavers.subtracting(lastReplicas(in: receivedAtWedge, of: compatible, leavers))
        // Leavers stay for another view unless most of the remaining voters have the state.
        if surplus(of: compatible.filter({ !leavers.contains($0.peer) })) <= 0 { leavers = PeerSet() }
        var survivors = compatible.filter { !leavers.contains($0.peer) }
        // The complaints vouch for a view that loses this one member, and no other.
        let demoted = survivors.count == view.members.count ? memberToDemote : nil
        if let demoted, holders(of: reports, missingIn: survivors.filter { $0 != demoted }).isEmpty {
            survivors.removeAll { $0 == demoted }
        }
        guard hasHolder(survivors), !mayBeRead(without: survivors) else { return nil }
        let peers = PeerSet(survivors.map(\.peer))
        let dead = PeerSet(bits: compatible.reduce(0) { $0 | (row(of: $1)?.dead.bits ?? 0) })
        var decision = Decision(
            survivors: peers, leavers: leavers, holders: PeerSet(holders(survivors)), dead: dead.subtracting(peers),
            time: hostTime, trims: trims(of: peers, receivedAtWedge))
        if let demoted { decision.slow = PeerSet([demoted.peer]).subtracting(peers) }
        decision.voters = nextVoters(for: survivors)
        // The room for newcomers is counted over the present voters.
        guard decision.voters == nil else { return decision }
        for newcomer in newcomers(besides: survivors) {
            decision.newcomers.append(newcomer)
            if decision.words.count > layout.capacity { decision.newcomers.removeLast() }
        }
        return decision
    }

    // MARK: - Voters

    /// Returns the next step in a change of the voters, if these survivors can take it.
    private func nextVoters(for survivors: [MemberRecord]) -> Voters? {
        guard let voters = view.voters else { return nil }
        if voters.isChanging {
            let isRecorded = view.isMajority { slot(of: $0)?.hasRecordedVoters == true }
            return isRecorded || !rules.contains(.record) ? voters.established() : nil
        }
        guard let wantedVoters else { return nil }
        let next = voters.proposing(wantedVoters)
        // A member without the state must not become a voter, because a majority could then consist of such members.
        let addresses = Set(survivors.compactMap(\.voter?.address))
        return survivors.allSatisfy({ holds($0) }) && next.isMajority(addresses) ? next : nil
    }

    // MARK: - Survivors

    /// Returns the members that leave voluntarily and are heard, as far as the other members can continue without them.
    /// The leader leaves last.
    private func leavers(among members: [MemberRecord]) -> PeerSet {
        var leavers = PeerSet()
        for member in members.reversed() where row(of: member)?.isLeaving == true {
            let rest = members.filter { $0 != member && !leavers.contains($0.peer) }
            let goesOn = view.voters == nil ? rest.contains { view.votes($0) } : view.isMajority(rest.contains)
            if goesOn { leavers.insert(member.peer) }
        }
        return leavers
    }

    /// Returns the leavers that must stay because their group has a missing member and no survivor. The missing member
    /// may continue to deliver without a lease, since no view begins without a member of the group.
    private func lastReplicas(
        in receivedAtWedge: [Peer: [ReceivedAtWedge]], of compatible: [MemberRecord], _ leavers: PeerSet
    ) -> PeerSet {
        let peers = PeerSet(compatible.map(\.peer))
        let survivors = peers.subtracting(leavers)
        let lasting = receivedAtWedge.values.joined().map(\.members).filter { members in
            members.intersection(survivors).isEmpty && !members.subtracting(peers).isEmpty
        }
        return lasting.reduce(PeerSet()) { $0.union($1) }.intersection(leavers)
    }

    // MARK: - Newcomers

    /// Returns the learners that are ready and connected to all survivors and each other. New voters never outnumber
    /// the voting survivors with the state: any majority of the next view includes one of those survivors.
    private func newcomers(besides survivors: [MemberRecord]) -> [MemberRecord] {
        let others = detector.connected.subtracting(PeerSet(survivors.lazy.map(\.peer)))
        // The fast path: an idle leader runs this in every step.
        guard !others.isEmpty else { return [] }
        var room = surplus(of: survivors)
        var all = survivors
        for peer in others {
            guard let newcomer = row(at: peer)?.newcomer, room > 0 || !view.votes(newcomer), hears(newcomer),
                all.allSatisfy({ areConnected($0, newcomer) && !$0.sharesAddress(with: newcomer) })
            else { continue }
            all.append(newcomer)
            if view.votes(newcomer) { room -= 1 }
        }
        return Array(all.dropFirst(survivors.count))
    }

    /// Returns true if a survivor has the state of the view, or all its holders are dead. A silent holder may return.
    private func hasHolder(_ survivors: [MemberRecord]) -> Bool {
        !rules.contains(.holder) || !holders(survivors).isEmpty
            || view.members.allSatisfy { !holds($0) || detector.isDead($0) }
    }

    /// The silent members without which a group would lose its state in a view of these members, as far as they know. No view begins
    /// before one of them is back, or all are dead: the members of other groups wait with it.
    private func holders(of reports: [Peer: WedgeReport], missingIn members: [MemberRecord]) -> PeerSet {
        guard rules.contains(.state) else { return PeerSet() }
        // One member may know more than another: only the holder itself may know yet that it has the state.
        var groups: [Int: (known: PeerSet, possible: PeerSet)] = [:]
        for holders in reports.values.lazy.flatMap(\.holders) {
            let others = groups[holders.group] ?? (PeerSet(), PeerSet())
            groups[holders.group] = (others.known.union(holders.known), others.possible.union(holders.possible))
        }
        let present = PeerSet(members.map(\.peer))
        return groups.values.reduce(PeerSet()) { missing, holders in
            guard holders.known.intersection(present).isEmpty else { return missing }
            return missing.union(holders.known.union(holders.possible).subtracting(present).subtracting(dead))
        }
    }

    private mutating func note(awaited holders: PeerSet) {
        guard holders != awaitedHolders else { return }
        awaitedHolders = holders
        effects.append(.awaits(holders))
    }

    private func holders(_ members: [MemberRecord]) -> [Peer] { members.filter { holds($0) }.map(\.peer) }

    /// True if a member has the state of the view, as far as it can be known: a row that cannot be read may say more.
    private func holds(_ member: MemberRecord) -> Bool {
        firstHolders.contains(member.peer) || slot(of: member)?.isHolding == true
    }

    /// Returns the number of voters that have the state of the view, minus the number that do not.
    func surplus(of members: [MemberRecord]) -> Int {
        let voters = members.filter { view.votes($0) }
        return 2 * holders(voters).count - voters.count
    }

    private func row(at peer: Peer) -> MembershipRow? { detector.row(at: peer) }

    /// True if both have seen a heartbeat of the other.
    private func areConnected(_ one: MemberRecord, _ other: MemberRecord) -> Bool {
        guard let oneRow = row(of: one), let otherRow = row(of: other) else { return false }
        return oneRow.echo(of: other.peer).beat > 0 && otherRow.echo(of: one.peer).beat > 0
    }

    // MARK: - Trims

    /// Returns the report that each member made as it wedged; nil if one cannot be read yet.
    private func reports(of members: [MemberRecord]) -> [Peer: WedgeReport]? {
        var reports: [Peer: WedgeReport] = [:]
        for member in members {
            guard let report = slot(of: member)?.report else { return nil }
            reports[member.peer] = report
        }
        return reports
    }

    /// Returns the trim of each group that a survivor knows: the least position that its surviving members had received
    /// at the wedge. Delivery needs `received` of all members, so no member has delivered beyond it.
    ///
    /// With a canary the trim is the greatest reported position: no member has run more than the canary had survived.
    private func trims(of survivors: PeerSet, _ receivedAtWedge: [Peer: [ReceivedAtWedge]]) -> [Decision.Trim] {
        var known: [Int: [Peer: ReceivedAtWedge]] = [:]
        for (peer, receivedAtWedge) in receivedAtWedge {
            for report in receivedAtWedge { known[report.group, default: [:]][peer] = report }
        }
        return known.sorted { $0.key < $1.key }.compactMap { group, receivedAtWedge in
            guard let report = survivors.lazy.compactMap({ receivedAtWedge[$0] }).first else { return nil }
            if report.canary != .none { return trim(of: group, Array(receivedAtWedge.values)) }
            let positions = report.members.intersection(survivors).map { receivedAtWedge[$0]?.position ?? 0 }
            let trim = rules.contains(.trim) ? positions.min() : positions.max()
            return Decision.Trim(group: group, position: trim ?? 0)
        }
    }

    /// Returns the trim of a group with a canary. If the canary has wedged, too, no message is left out: it has survived the message
    /// that others saw it begin, or has not run it.
    private func trim(of group: Int, _ receivedAtWedge: [ReceivedAtWedge]) -> Decision.Trim {
        let position = receivedAtWedge.map(\.position).max() ?? 0
        let isLost = !receivedAtWedge.contains { $0.canary == .itself }
        return Decision.Trim(
            group: group, position: position,
            skipsNext: isLost && receivedAtWedge.contains { $0.position == position && $0.canary == .running })
    }
}
