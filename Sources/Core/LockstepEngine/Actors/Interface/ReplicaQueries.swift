/// The queries that a condition can run on this node's replica, all at one moment. ``Replicated(level:)`` generates the
/// conforming type.
///
/// The value is valid while the condition runs. Later use stops the program, so the replica cannot escape.
@_documentation(visibility: internal)
public protocol ReplicaQueries {
    /// The actor that is asked.
    associatedtype Replica: ReplicatedActor

    /// Creates the query interface of a replica.
    init(_ replica: QueriedReplica<Replica>)
}

/// This node's replica while a condition runs, for the code that ``Replicated(level:)`` generates.
@_documentation(visibility: internal)
public struct QueriedReplica<Replica: ReplicatedActor> {
    private let replica: Replica

    init(_ replica: Replica) { self.replica = replica }

    /// Runs a query.
    public func ask<Value>(_ query: (isolated Replica) throws -> Value) rethrows -> Value {
        replica.actorSystem.checkAsked()
        return ReferenceScope.handingOut(try replica.inIsolation(query))
    }
}

@available(*, unavailable)
extension QueriedReplica: Sendable {}
