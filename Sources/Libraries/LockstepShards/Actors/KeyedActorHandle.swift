/// The typed way to call one ``KeyedActor``, such as `carts[id]`. It has the methods of the actor, each of them `async throws`, and a
/// `pipeline` that begins updates without waiting for their results.
public protocol KeyedActorHandle: Sendable {
    /// The type of the actor.
    associatedtype Replica: KeyedActor

    /// The shards that are called.
    var shards: Shards<Replica> { get }

    /// The key of the actor that is called.
    var actorKey: Replica.Key { get }
}

extension KeyedActorHandle {
    /// A reference to the actor, which can be an argument, a result or part of another actor's state.
    ///
    /// - Throws: An error if the key cannot be encoded.
    public var reference: Replica {
        get throws { try Replica.resolve(id: ActorID(shards.id, key: actorKey), using: shards.actorSystem) }
    }

    /// Returns the result of a query, and exactly the changes that this result lacks.
    ///
    /// ```swift
    /// let (total, changes) = try await carts[id].watch { try await $0.total() }
    /// ```
    ///
    /// - Parameter query: Awaits one query of the handle that it gets.
    /// - Throws: The error of the query, or `invalid` if the closure does anything else with actors.
    public nonisolated(nonsending) func watch<Value>(_ query: nonisolated(nonsending) (Self) async throws -> Value)
        async throws -> (snapshot: Value, changes: KeyChanges<Replica>)
    {
        try await shards.watch(actorKey) { try await query(self) }
    }

    /// The changes that the actor publishes after this property was read.
    public nonisolated(nonsending) var changes: KeyChanges<Replica> {
        get async throws { try await shards.changes(of: actorKey) }
    }

    /// Returns the changes that follow an earlier change of the actor. The cursor may come from another member or client.
    public nonisolated(nonsending) func changes(after cursor: ChangeCursor) async throws -> KeyChanges<Replica> {
        try await shards.changes(of: actorKey, after: cursor)
    }
}
