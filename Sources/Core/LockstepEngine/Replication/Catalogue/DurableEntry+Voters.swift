import LockstepProtocol

// The choice of a durable group's voters. Any choice is safe; this one lets any majority recover. `docs/internals/recovery.md` has the rules.
extension DurableEntry {
    /// Returns true if the last holder set has a voter of this name.
    func hasVoter(_ name: String) -> Bool { vote.sets.last?.voters.values.contains(name) == true }

    /// True if the last holder set is established, or needs only the votes of its own holders.
    var hasQuorumOfHolders: Bool {
        guard stage == .voting, let last = vote.sets.last else { return stage == .established }
        return awaitedVoters.keys.allSatisfy { last.holders[$0] != nil }
    }

    /// Returns the members that a set adds to the holders, by incarnation; none if the set also drops a holder or a retired voter.
    func addedHolders(in next: HolderSet?) -> Set<UInt64> {
        guard let next, let last = vote.sets.last, retired.isDisjoint(with: last.voters.values) else { return [] }
        let holders = Set(next.holders.keys)
        guard holders.isSuperset(of: last.holders.keys) else { return [] }
        return Set(holders.subtracting(last.holders.keys).compactMap { hosts[$0]?.incarnation })
    }

    /// Returns the holder set that some members would form in a view; nil if they would be no majority of its voters.
    ///
    /// - Parameters:
    ///   - replicas: The members that have the state or may get it.
    ///   - passedOver: The incarnations that the placement leaves out permanently.
    func holderSet(
        of members: [ClusterView.Member], among replicas: [ClusterView.Member], without passedOver: [UInt64],
        for plan: PlacementPlan,
        in view: ClusterView
    ) -> HolderSet? {
        let holders = names(of: members)
        // A group that is on all voters of the cluster has no other voters, so it serves whenever the cluster does.
        let isOnAllVoters =
            plan.isEveryone && view.voters != nil && view.members.filter(view.votes).allSatisfy(\.role.hosts)
        let voting = isOnAllVoters ? names(of: members.filter(view.votes)) : holders
        let dropped = Set(passedOver.compactMap(directory))
        // A new directory takes the place of the former directory of the same node.
        let former = (vote.sets.last?.voters ?? firstVoters(in: view)).filter { identity, name in
            holders[identity] != nil || !dropped.contains(identity) && !retired.contains(name)
        }
        let others = former.filter { holders[$0.key] == nil && !holders.values.contains($0.value) }
        // A failure leaves the number of voters as it is. If there is no room for both, a new holder replaces an absent voter.
        let room =
            switch plan {
            case .everyone:
                max(
                    former.count + (vote.sets.isEmpty ? voting.count : 0), expected,
                    view.voters?.latest.voters.count ?? 0)
            case .spread(let count, _, _): count
            case .custom: vote.sets.isEmpty ? 0 : former.count
            }
        let kept = sortedByPresence(others, among: replicas).prefix(max(0, room - voting.count))
        let shrinks = mayShrink(from: voting.count + kept.count, in: view)
        let set = HolderSet(
            id: .init(term: vote.term, view: view.number), holders: holders,
            voters: shrinks ? voting : voting.merging(kept) { first, _ in first }, leases: leaseTimes(of: replicas))
        return voting.count >= set.majority ? set : nil
    }

    /// Returns the voters that a new group takes over from the cluster, so that it serves whenever the cluster does.
    private func firstVoters(in view: ClusterView) -> [UInt64: String] {
        let present = Set(view.members.compactMap(\.traits.directory))
        return (view.voters?.latest.voters ?? []).reduce(into: [:]) { voters, voter in
            if let directory = voter.directory, !present.contains(directory) { voters[directory] = voter.label }
        }
    }

    /// Returns true if the holders alone are the voters: the program or an operator has asked for that, or the cluster relies on
    /// a witness. It does if some majority of the voters and the witnesses is no majority of the voters.
    private func mayShrink(from voters: Int, in view: ClusterView) -> Bool {
        let witnesses = view.members.count { $0.role == .witness }
        let present = view.members.compactMap { directory(of: $0.incarnation).flatMap { hosts[$0] } }
        return acceptsLoss || present.allSatisfy(\.directory.shrinks)
            || (voters + witnesses) / 2 - witnesses < voters / 2
    }

    /// Sorts voters by their claim to stay: first the replicas, then the last holders, and then by name.
    private func sortedByPresence(_ voters: [UInt64: String], among replicas: [ClusterView.Member]) -> [(
        UInt64, String
    )] {
        let present = names(of: replicas)
        let last = vote.sets.last?.holders ?? [:]
        func rank(_ voter: (key: UInt64, value: String)) -> (Int, String, UInt64) {
            (present[voter.key] != nil ? 0 : last[voter.key] != nil ? 1 : 2, voter.value, voter.key)
        }
        return voters.sorted { rank($0) < rank($1) }.map { ($0.key, $0.value) }
    }

    private func names(of members: [ClusterView.Member]) -> [UInt64: String] {
        members.reduce(into: [:]) { names, member in
            if let directory = directory(of: member.incarnation) { names[directory] = member.name }
        }
    }

    private func leaseTimes(of replicas: [ClusterView.Member]) -> [String: Int64] {
        names(of: replicas).reduce(into: [:]) { $0[$1.value] = hosts[$1.key]?.directory.leaseTime }
    }
}
