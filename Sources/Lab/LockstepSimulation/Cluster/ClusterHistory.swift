import Lockstep
import LockstepFabric
import LockstepProtocol

/// The views that the nodes of a cluster decide on; it throws if they cannot all be right.
package struct ClusterHistory {
    private var views: [UInt64: MembershipView] = [:]
    private var decisions: [UInt64: Decision] = [:]
    /// The members that have stopped because a view excludes them, by the number of that view.
    private var exclusions: [UInt64: Set<MemberRecord>] = [:]
    /// The last view in which each member had the state of a group.
    private var holdings: [GroupID: [MemberRecord: UInt64]] = [:]
    /// The members that were excluded while alive.
    private var leftOut: Set<MemberRecord> = []

    /// The latest view that any member decided on.
    var latest: MembershipView? { views.values.max { $0.number < $1.number } }

    /// Returns the first view after `number` that does not contain `member`.
    func firstView(after number: UInt64, without member: MemberRecord) -> MembershipView? {
        views.values.filter { $0.number > number && $0.rank(of: member) == nil }.min { $0.number < $1.number }
    }

    mutating func note(_ view: MembershipView, by node: String) throws(Violation) {
        let known = views[view.number] ?? view
        views[view.number] = view
        for member in exclusions[view.number] ?? [] { try check(member, isNotIn: view) }
        guard known != view else { return }
        throw Violation(
            .oneView, "View \(view.number) at \(node) has the members \(view.names), but elsewhere \(known.names).")
    }

    mutating func note(_ installation: Installation, by node: String) throws(Violation) {
        try note(installation.view, by: node)
        let known = decisions[installation.previous.number] ?? installation.decision
        decisions[installation.previous.number] = installation.decision
        guard known == installation.decision else {
            throw Violation(.oneView, "View \(installation.previous.number) was decided twice, at last by \(node).")
        }
        let kept = known.survivors.union(known.leavers)
        let previous = installation.previous
        guard
            previous.isMajority({ kept.contains($0.peer) })
                || previous.isMajority(besides: installation.decision.dead, { kept.contains($0.peer) })
        else {
            throw Violation(
                .majority,
                "Only \(kept.map(\.index)) of the members of view \(installation.previous.number) took part in its end."
            )
        }
    }

    /// Notes that a member stops because a view excludes it. That view may be recorded later: the first members that
    /// know it may die before they install it.
    ///
    /// - Parameter last: The last view that the member knows.
    mutating func note(_ exclusion: Exclusion, of member: MemberRecord, in last: UInt64) throws(Violation) {
        switch exclusion {
        case .left, .abandoned: break
        case .replaced(let number), .demoted(let number):
            exclusions[number, default: []].insert(member)
            if let view = views[number] { try check(member, isNotIn: view) }
        case .forgotten(let number):
            // The node may have become a member of that view without knowing: then a later view excludes it.
            guard views[number] != nil, firstView(after: last, without: member) == nil else { return }
            throw Violation(
                .exclusion, "Node \(member.peer.index) stops in view \(last), and is a member of all later ones.")
        }
    }

    mutating func note(_ member: MemberRecord, holds group: GroupID, in view: UInt64) {
        // A member that was stopped may install an old view long after the others.
        holdings[group, default: [:]].merge([member: view], uniquingKeysWith: max)
    }

    mutating func noteLeftOut(_ member: MemberRecord) { leftOut.insert(member) }

    /// Notes that the members consider a group's state lost. Throws if one of its last holders was excluded alive.
    func noteLoss(of group: GroupID) throws(Violation) {
        let last = holdings[group]?.values.max()
        guard let member = holdings[group]?.first(where: { $0.value == last && leftOut.contains($0.key) })?.key else {
            return
        }
        throw Violation(
            .nothingLost, "The state of \(group) is lost, though node \(member.name) has it, which was left out.")
    }

    private func check(_ member: MemberRecord, isNotIn view: MembershipView) throws(Violation) {
        guard view.rank(of: member) != nil else { return }
        throw Violation(
            .exclusion, "Node \(member.peer.index) stops because view \(view.number) is without it, and it is a member."
        )
    }
}

extension MembershipView {
    /// The peer indices and incarnations of the members, as text.
    package var names: String { "\(members.map(\.name))" }
}

extension MemberRecord {
    var name: String { "\(peer.index)#\(incarnation)" }
}
