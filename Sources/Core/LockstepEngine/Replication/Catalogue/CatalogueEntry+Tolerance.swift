extension CatalogueEntry {
    /// Returns how many of the members that are heard may fail before the group stops or loses its state. The number is
    /// negative if too many have failed already, and nil if the group has not begun or is lost.
    func toleratedFailures(among heard: [ClusterView.Member], in view: ClusterView) -> Int? {
        let voters = durableVoters
        guard stage == .active else { return stage == .searching || !voters.isEmpty ? 0 : nil }
        let present = heard.filter { hosts[$0.incarnation]?.mayServe == true }
        // A spare takes the place of a replica, as long as one replica with the state is left.
        let forPlacement = present.count - plan.least
        guard keepsState else { return forPlacement }
        let whole = present.filter { hosts[$0.incarnation]?.status == .whole }
        guard !voters.isEmpty else { return min(forPlacement, whole.count - 1) }
        // With a witness, a durable group goes on with half of its voters.
        let needed = view.members.contains { $0.role == .witness } ? (voters.count + 1) / 2 : voters.count / 2 + 1
        return min(forPlacement, whole.count { voters.contains($0.name) } - needed)
    }

    /// The names of the nodes of which a durable group needs a majority; none for a group in memory.
    private var durableVoters: [String] { durable?.vote.sets.last.map { Array($0.voters.values) } ?? [] }
}
