/// A place at which a library hosts its groups: a `Node`, or a member of one of Lockstep's simulations.
@_documentation(visibility: internal)
public protocol GroupHost: Sendable {
    /// Makes the replica of a group: see ``Node/host(_:placement:options:_:)``.
    func host<Replica: ReplicatedActor>(
        _ group: GroupID, placement: ReplicaPlacement, options: GroupOptions,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Handle where Replica.Effect == Never

    /// Runs tasks on the thread of the node's first poller.
    var executor: any TaskExecutor { get }
}
