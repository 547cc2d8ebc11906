/// A member's report on a group in memory that an earlier incarnation of its node has hosted.
struct CopySummary: Codable, Sendable {
    /// The first history of the state. A group that continues from a copy keeps it.
    let origin: HistoryID
    /// The ``CatalogueState/began`` of the cluster, and the last view that the node has begun in it.
    let cluster: Timestamp
    let view: UInt64
    let level: Int
    /// The number of updates in the copy; nil if the node has no copy.
    var updates: UInt64?
    /// The node's testimony on the end of that view; nil if the view may have had a successor with the node's consent.
    var ending: Ending?
    /// The choice of the node's program, which the node adds when it hosts the group again.
    var policy = GroupOptions.OutdatedCopy.keep

    /// The statement of a member that has accepted no successor of a view, and has run all updates that it had received.
    struct Ending: Codable, Sendable {
        let incarnation: UInt64
        /// The ``Voters/founding`` of the view's cluster.
        let founding: Int64
        /// The members of the view that vote, and the number of voters that is a majority.
        let voters: Set<UInt64>
        let majority: Int
    }

    fileprivate var age: (Timestamp, UInt64) { (cluster, view) }
}

/// The state with which a group in memory begins. `docs/internals/founding.md` has the rules.
enum Beginning {
    /// The group begins with its initial state. `loss` describes an earlier state that is given up.
    case empty(loss: String?)
    /// The group continues from the copy of a member. `loss` is the reason why that copy may lack acknowledged updates.
    case copy(of: UInt64, CopySummary, loss: String?)
    /// The group had a state, and does not begin.
    case refused

    /// Chooses among the reports of the members, by incarnation.
    ///
    /// - Parameters:
    ///   - previousFounding: See ``Voters/previousFounding``.
    ///   - isOnEveryMember: False for a group with a few replicas, which may all be absent and return with its state.
    init(_ reports: [UInt64: CopySummary], after previousFounding: Int64?, isOnEveryMember: Bool) {
        let sorted = reports.sorted { one, other in
            one.value.age == other.value.age ? one.key > other.key : one.value.age < other.value.age
        }
        guard let newest = sorted.last?.value else {
            self = .empty(loss: nil)
            return
        }
        let copies = sorted.filter { $0.value.updates != nil }
        guard let (member, best) = copies.max(by: { Self.rank(of: $0.value) < Self.rank(of: $1.value) }) else {
            let beginsEmpty = newest.policy == .discard || newest.policy == .keep && isOnEveryMember
            self = beginsEmpty ? .empty(loss: "no surviving node had a copy of its state") : .refused
            return
        }
        let isOnlyState = copies.allSatisfy { $0.value.origin == best.origin }
        let isOfLastCluster = best.age == newest.age && best.ending?.founding == previousFounding
        if isOnlyState, isOfLastCluster, Self.hadNoSuccessor(best, among: sorted.map(\.value)) {
            self = .copy(of: member, best, loss: nil)
            return
        }
        let doubt =
            "the best surviving copy is of view \(best.view), and the cluster may have continued after that view"
        switch best.policy {
        case .keep: self = .copy(of: member, best, loss: "\(doubt). The group continues from that copy")
        case .discard: self = .empty(loss: "\(doubt). The group has begun empty")
        case .refuse: self = .refused
        }
    }

    private static func rank(of copy: CopySummary) -> (Timestamp, UInt64, Int, UInt64) {
        (copy.cluster, copy.view, copy.ending == nil ? 0 : 1, copy.updates ?? 0)
    }

    /// Returns true if the view of a copy had no successor: the voters that may have accepted one are no majority.
    private static func hadNoSuccessor(_ copy: CopySummary, among reports: [CopySummary]) -> Bool {
        guard let ending = copy.ending else { return false }
        let witnesses = reports.filter { $0.age == copy.age }.compactMap(\.ending?.incarnation)
        return ending.voters.subtracting(witnesses).count < ending.majority
    }
}

/// The catalogue's record of the state that a group in memory has taken over from an earlier cluster, or has lost with it.
struct Inheritance: Codable, Sendable {
    /// The reports of the members that have hosted the group before it began, by incarnation.
    var reports: [UInt64: CopySummary] = [:]
    /// The time at which the last of those members has hosted the group.
    var time: Timestamp?
    /// The first history of the state; nil before the group has begun.
    var origin: HistoryID?
    /// The member from whose copy the group has begun.
    var source: UInt64?
    /// The reason why the state may lack acknowledged updates.
    var loss: String?
}

/// A group in memory as a node had it at the end of an incarnation.
struct RetainedCopy: Sendable {
    var summary: CopySummary
    /// The replicas of the group's last view.
    let replicas: [ClusterView.Member]
    /// Nil if the node had no replica with the state.
    var snapshot: ReplicaSnapshot?

    mutating func dropState() {
        snapshot = nil
        summary.updates = nil
    }
}
