import Synchronization

/// The facts that a replica of the coordinator has from its own node. They are not replicated, and no update reads them.
final class NodeObservations: Sendable {
    /// The members of consumer groups whose heartbeats this replica has answered, since they were last collected.
    let heardMembers = Mutex<Set<String>>([])
    /// The partitions of each shard at its last survey.
    let partitions = Mutex<[Int: [PartitionID: Partition]]>([:])
    let shardCount = Atomic(1)
    /// False once the node knows that its cluster has no streams of version 0.1.0.
    let mayHaveFormerGroup = Atomic(true)
}
