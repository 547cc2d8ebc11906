import LockstepFabric

/// The properties of a node that other members use to decide on views and placements.
@Wire
package struct NodeTraits: Sendable, Hashable, Codable {
    package var role = NodeRole.member
    package var labels = NodeLabels()
    /// Nodes with equal hosts can share memory.
    package var host = HostIdentity.unshared
    /// The way in which RDMA reaches the node, if it does.
    package var rdma: RDMAReach?
    /// The number of the node's pollers.
    package var pollers = 1
    /// True if the node was excluded, and has come back without a restart.
    package var hasRejoined = false
    /// The identity of the node's data directory; nil if it has none.
    package var directory: UInt64?

    package init() {}

    package init(_ role: NodeRole, _ labels: NodeLabels, on host: HostIdentity = .unshared) {
        self.role = role
        self.labels = labels
        self.host = host
    }

    var isValid: Bool { labels.isValid && SharedMemoryRegion.isPollerCount(pollers) }
}
