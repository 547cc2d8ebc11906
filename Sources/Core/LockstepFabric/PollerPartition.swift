/// The partition that carries a group's messages: a number below ``PollerPartition/count``, equal on all members. Each
/// poller of a node has its share of the partitions, and pushes on one partition stay in order.
package enum PollerPartition {
    /// The number of partitions. A node's number of pollers is a power of two up to this.
    package static let count = 8
}

/// The partitions that one channel between two nodes carries.
///
/// Between nodes with different numbers of pollers there is a channel for each poller of the node that has more: so all that
/// travels on it has one thread at each end.
struct PartitionShare: Hashable, Sendable {
    private let first: Int
    private let mask: Int

    /// Creates the share of a channel between two nodes that have `own` and `theirs` pollers.
    init(of channel: FabricChannel, _ own: Int, _ theirs: Int) {
        guard let poller = channel.poller else {
            first = 0
            mask = 0
            return
        }
        first = poller
        mask = max(own, theirs) - 1
    }

    func contains(_ partition: Int) -> Bool { partition & mask == first }
}
