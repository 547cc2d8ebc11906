import LockstepProtocol

/// The receiver of a group's delivered messages. It lives on the poller's thread.
///
/// ``ReplicaFeatures`` lists the further abilities that a replica may have.
package protocol Replica: AnyObject {
    /// Runs all deliverable messages in order; returns true if there were any.
    func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool

    /// Runs deliverable messages on a task's thread, up to the first that has not proved to be short (``MethodPace``).
    ///
    /// - Returns: Whether a message was delivered, and whether messages are left for the poller's thread.
    func deliverShort(
        from core: inout OrderedMulticast, own: inout OwnMessages
    ) throws(ProtocolError) -> (hasDelivered: Bool, isMoreLeft: Bool)

    /// Runs `body` between two updates, perhaps later, on the thread that has the state; `body` is given nil if the
    /// state is gone.
    func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void)
}

/// A replica with a state, which a replica that comes later has to be given.
package protocol StatefulReplica: AnyObject {
    /// Begins a view with `replicas`, which all support `level`, before the replica has the state.
    func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int)

    /// Begins a view in which the replica has the state.
    func begin(_ view: ClusterView, _ part: GroupPart)

    /// Gives `body` the state after all messages that were delivered so far have run.
    func takeSnapshot(_ body: @escaping @Sendable (Result<ReplicaSnapshot, any Error>) -> Void)

    /// Restores another replica's state, perhaps later; nothing has changed if that fails.
    func restore(from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void)

    /// Runs a message that was kept until the replica had the state.
    func execute(_ message: KeptMessage)
}

/// A replica that keeps delivered messages in a buffer until its actor runs them.
package protocol BufferedReplica: AnyObject {
    /// The fill of the buffer; nil while the replica has none.
    var bufferUse: ResourceUse? { get }

    /// Notes that the view ends: from now on deliverable messages are accepted even if there is no room.
    func noteEnd()

    /// Ends the replica: nothing is delivered or inspected any more.
    func close()
}
