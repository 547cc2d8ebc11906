/// The record of how the views of a group ended, in which a call of an earlier view can be looked up.
struct CallHistory {
    private var views: [Ended] = []
    private static let viewsMax = 64

    private struct Ended {
        let view: UInt64
        /// The replicas, by rank in that view; other members have no entry.
        var members: [Int: Member]
    }

    private struct Member {
        let incarnation: UInt64
        /// The number of the member's messages that were delivered. The member sends the others again in the next view,
        /// in their order.
        let delivered: UInt64
        /// The numbers of its messages that all replicas have passed over.
        let skipped: [UInt64]
        /// The member's rank in the next view; nil if it is not in that view.
        var rankAfter: Int?
    }

    /// The result of looking up a call.
    enum Trace {
        case ended(CallID.Outcome)
        /// The call belongs to the present view, under this ID.
        case goesOn(MessageID)
    }

    var use: ResourceUse { ResourceUse(.keptOutcomes, views.count, of: Self.viewsMax) }

    /// Records how a view has ended.
    mutating func note(_ view: ClusterView, _ replicas: [ClusterView.Member], _ counts: ReplicaCounts) {
        var members: [Int: Member] = [:]
        for (place, replica) in replicas.enumerated() {
            let skipped = counts.skipped.compactMap { $0.place == place ? $0.number : nil }
            members[replica.rank] = Member(
                incarnation: replica.incarnation, delivered: counts.executed[place], skipped: skipped)
        }
        views.append(Ended(view: view.number, members: members))
        if views.count > Self.viewsMax { views.removeFirst() }
    }

    /// Records the members' ranks in the view that begins.
    mutating func begin(_ view: ClusterView) {
        guard let last = views.indices.last else { return }
        for member in view.members {
            for (rank, ended) in views[last].members where ended.incarnation == member.incarnation {
                views[last].members[rank]?.rankAfter = member.rank
            }
        }
    }

    func trace(_ call: MessageID) -> Trace {
        var call = call
        if let first = views.first, call.view < first.view { return .ended(.unknown) }
        for ended in views where ended.view == call.view {
            guard let member = ended.members[call.rank], member.incarnation == call.sender else {
                return .ended(.unknown)
            }
            if call.number < member.delivered {
                return .ended(member.skipped.contains(call.number) ? .notExecuted : .executed)
            }
            guard let rank = member.rankAfter else { return .ended(.notExecuted) }
            call = MessageID(
                view: ended.view + 1, rank: rank, sender: call.sender, number: call.number - member.delivered)
        }
        return .goesOn(call)
    }
}
