import LockstepProtocol

/// The identity of one cluster, from its first view to the end of its last member.
@Wire
package struct ClusterID: Hashable, Sendable, Codable {
    /// The gatherer's wall clock at its proposal, in nanoseconds. It tells a cluster from an earlier one.
    package var time: Int64
    /// The incarnation of the seed that has proposed the first view, and the number of that proposal.
    package var gatherer: UInt64
    package var attempt: UInt64

    package init(time: Int64, gatherer: UInt64, attempt: UInt64) {
        self.time = time
        self.gatherer = gatherer
        self.attempt = attempt
    }
}

/// A proposal for the first view of a cluster.
@Wire
package struct FirstView: Equatable, Sendable, Codable {
    package var id: ClusterID
    package var members: [MeshNode]
    package var voters: Voters

    package init(id: ClusterID, members: [MeshNode], voters: Voters) {
        self.id = id
        self.members = members
        self.voters = voters
    }

    package func contains(_ incarnation: UInt64) -> Bool { members.contains { $0.id == incarnation } }
}

/// A cluster, as one of its members reports it.
@Wire
package struct ClusterReport: Equatable, Sendable, Codable {
    package var id: ClusterID
    package var view: UInt64
    package var members: [MeshNode]
    package var hasMajority: Bool = true
    package var voters: Voters

    package init(id: ClusterID, view: UInt64, members: [MeshNode], voters: Voters) {
        self.id = id
        self.view = view
        self.members = members
        self.voters = voters
    }

    package func contains(_ incarnation: UInt64) -> Bool { members.contains { $0.id == incarnation } }
}

/// A node's progress into a cluster, which it tells every seed, and a seed tells every node.
@Wire
package enum DiscoveryStage: Equatable, Sendable, Codable {
    /// The node looks for a cluster. It is **quiet** if no cluster has called it for two periods. A voter that
    /// `canGather` reaches enough nodes for a first view. `present` names the searching nodes that the node reaches.
    case searching(isQuiet: Bool, canGather: Bool, present: [String])
    /// The node takes part in one proposal of a first view. It is ready when `unconnected` is empty.
    case invited(FirstView, unconnected: [UInt64])
    /// The node asks a running cluster for admission.
    case candidate(ClusterID)
    case member(ClusterReport)
    /// The node is out of its view, and saves its groups in memory before it searches again.
    case saving
}

extension DiscoveryStage {
    package var isValid: Bool {
        switch self {
        case .searching(_, _, let present): present.count <= ControlLimit.membersMax && present.allSatisfy(\.fitsName)
        case .invited(let view, let unconnected):
            view.members.isValid && view.voters.isValid && unconnected.count <= view.members.count
        case .candidate, .saving: true
        case .member(let report): report.members.isValid && report.voters.isValid
        }
    }

    package var isQuiet: Bool { if case .searching(let isQuiet, _, _) = self { isQuiet } else { false } }
    package var isSearching: Bool { if case .searching = self { true } else { false } }
    package var report: ClusterReport? { if case .member(let report) = self { report } else { nil } }
}

/// A node's stage with its number, which grows with each change: two connections may deliver stages out of order.
@Wire
package struct Presence: Equatable, Sendable, Codable {
    package var number: UInt64
    package var stage: DiscoveryStage

    package init(number: UInt64, stage: DiscoveryStage) {
        self.number = number
        self.stage = stage
    }
}
