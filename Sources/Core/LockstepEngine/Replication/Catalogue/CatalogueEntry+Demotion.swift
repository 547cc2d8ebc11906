// The guard and the pardon, for one group. `docs/internals/slow-members.md` has the rules.
extension CatalogueEntry {
    /// Returns true if the group keeps its state and serves without a member.
    ///
    /// - Parameter isStuck: True if the member does not move at all. The group does not serve with it either, so members count
    ///   that have yet to catch up.
    func canSpare(_ member: ClusterView.Member, isStuck: Bool, in view: ClusterView) -> Bool {
        guard hosts[member.incarnation] != nil, stage != .lost else { return true }
        guard stage == .active else { return stage == .waiting && (durable == nil || isStuck) }
        let others = view.members.filter { other in
            other != member && other.role.hosts && !isLeaving(other.incarnation)
                && hosts[other.incarnation]?.mayServe != false
        }
        let whole = others.filter { hosts[$0.incarnation]?.status == .whole }
        guard !whole.isEmpty else { return false }
        // A group that is suspended with the member must not keep all other groups stuck.
        if isStuck, lacksMembers(in: view) { return true }
        let remaining = isStuck ? others : whole
        // A spare takes the place of a replica in the same view. A durable group also waits until that spare has the state.
        let hosting = others.count { hosts[$0.incarnation] != nil }
        guard (durable == nil && !isStuck ? hosting : remaining.count) >= plan.least else { return false }
        let names = Set(remaining.map(\.name))
        return durable?.vote.sets.allSatisfy { $0.voters.values.count(where: names.contains) >= $0.majority } ?? true
    }

    /// Returns true if the group's calls wait, and another member could end that.
    func lacksMembers(in view: ClusterView) -> Bool {
        guard !hosts.isEmpty, stage != .lost else { return false }
        if suspension != nil, !poll.isOpen { return true }
        let awaited = durable?.awaited ?? []
        return awaited.contains { name in !view.members.contains { $0.name == name } }
    }
}
