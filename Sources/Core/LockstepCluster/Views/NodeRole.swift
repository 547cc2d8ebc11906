/// A node's role in its cluster.
@Wire
public enum NodeRole: String, Sendable, Hashable, Codable, CaseIterable {
    /// Groups may have replicas on the node. Between hosts it votes if it is a seed, or an operator has admitted it.
    case member
    /// The node votes like a member, and hosts nothing. With one, a cluster of two other nodes continues when one of them
    /// fails: two alone cannot, since neither would know whether the other is gone or only cut off.
    case witness
    /// A node without a vote that may hold replicas, which receive every update and answer queries. Readers come and go
    /// without changing the quorum.
    case reader

    /// True if such a node may be a voter.
    package var mayVote: Bool { self != .reader }
    /// True if groups may have replicas on such a node.
    package var hosts: Bool { self != .witness }
}
