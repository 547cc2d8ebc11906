import Synchronization

/// The facts that a replica of the coordinator has from its own node. They are not replicated, and no update reads them.
final class NodeObservations: Sendable {
    /// The members of consumer groups whose heartbeats this replica has answered, since they were last collected.
    let heardMembers = Mutex<Set<String>>([])
    /// The state of each partition at its last survey, and the shards that have had a survey.
    let partitions = Mutex<[PartitionID: Partition]>([:])
    let surveyedShards = Mutex<Set<Int>>([])
    /// The number of partitions that have yet to move.
    let misplacedCount = Atomic(0)
}
