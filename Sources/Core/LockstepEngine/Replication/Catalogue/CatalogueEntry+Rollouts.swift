// While releases differ, some members do not host a group. `complete` names the members that host all that they will.
extension CatalogueEntry {
    /// Returns true if a member of the view runs a release without the group.
    func isInRollout(in view: ClusterView, complete: Set<UInt64>) -> Bool {
        missing(in: view).contains { complete.contains($0.incarnation) }
    }

    /// Returns true if the group ends with a member, because all members that stay run a release without it.
    func ends(with member: ClusterView.Member, in view: ClusterView, complete: Set<UInt64>) -> Bool {
        isInRollout(in: view, complete: complete)
            && view.members.allSatisfy { other in
                other.incarnation == member.incarnation || !other.role.hosts
                    || hosts[other.incarnation]?.isLeaving ?? complete.contains(other.incarnation)
            }
    }

    /// Returns true if a member has a replica or is about to get one, and the group does not count on that replica yet.
    func isAdmitting(_ node: UInt64, in view: ClusterView) -> Bool {
        guard stage == .active, let status = hosts[node]?.status else { return false }
        if status == .spare { return newReplicas.contains(node) }
        return status == .restoring || durable?.isHolder(node) == false && wantsView(in: view)
    }

    /// The origins of the histories that the hosts of a durable group have.
    var origins: [UInt64] {
        guard let durable else { return [] }
        return Set([durable.vote.origin] + durable.hosts.values.map(\.directory.origin)).subtracting([0]).sorted()
    }
}
