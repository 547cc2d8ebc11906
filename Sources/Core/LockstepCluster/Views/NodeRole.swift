/// A node's role in its cluster.
@Wire
public enum NodeRole: String, Sendable, Hashable, Codable, CaseIterable {
    /// The node votes on views, and groups may have replicas on it.
    case member
    /// The node votes on views, and hosts nothing. With one, a cluster of two other nodes goes on when one of them
    /// fails: two alone cannot, since neither would know whether the other is gone or only cut off.
    case witness
    /// A node without a vote that may hold replicas, which receive every update and answer queries. Readers come and go
    /// without changing the quorum.
    case reader

    /// True if such a node counts toward a majority.
    package var votes: Bool { self != .reader }
    /// True if groups may have replicas on such a node.
    package var hosts: Bool { self != .witness }
}
