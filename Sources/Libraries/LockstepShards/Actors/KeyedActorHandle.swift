/// The `ActorHandle` of one ``KeyedActor``, such as `carts[id]`: the type `KeyHandle` that ``Replicated(key:level:)`` adds to the actor.
public protocol KeyedActorHandle: ActorHandle where Replica: KeyedActor {
    /// The type of the actor.
    associatedtype Replica

    /// The shards that are called.
    var shards: Shards<Replica> { get }

    /// The ``key``, under a name that no method of the actor hides.
    @_documentation(visibility: internal)
    var actorKey: Replica.Key { get }

    /// Makes the handle of one key.
    @_documentation(visibility: internal)
    init(shards: Shards<Replica>, actorKey: Replica.Key)
}

extension KeyedActorHandle {
    /// Decodes a handle, which belongs to the node or the client that decodes it.
    public init(from decoder: any Decoder) throws {
        let name = try decoder.singleValueContainer().decode(KeyedName<Replica.Key>.self)
        self.init(shards: Shards(named: name.group, in: decoder.actorSystem), actorKey: name.key)
    }

    /// The key of the actor.
    public var key: Replica.Key { actorKey }

    /// The type of ``actorName``.
    @_documentation(visibility: internal)
    public static var storedType: Any.Type { KeyedName<Replica.Key>.self }

    /// The name and the key, as they are stored.
    @_documentation(visibility: internal)
    public var actorName: any ActorName { KeyedName(group: shards.id, key: actorKey) }

    /// The name under which the actors are hosted, and the key.
    public var actorID: ActorID { ActorID(shards.id, key: actorKey) }

    /// Returns a handle whose calls have a time limit, in place of the `callTimeout` of the node or the client.
    public func within(_ timeout: Duration) -> Self { Self(shards: shards.within(timeout), actorKey: actorKey) }

    /// Returns a handle whose queries are answered with the given consistency.
    public func reading(_ consistency: Consistency) -> Self {
        Self(shards: shards.reading(consistency), actorKey: actorKey)
    }

    /// Returns a handle whose queries see a durable actor as it was at a time, in whichever shard it was then.
    ///
    /// A query also throws `historyUnavailable` if the actor was on its way between two shards at that time, in a resize or in an update of
    /// several actors, or if the query names keys that were in different shards.
    public func at(time: Timestamp) -> Self { Self(shards: shards.at(time: time), actorKey: actorKey) }

    /// Returns the outcome of an update that has thrown `outcomeUnknown`: see ``Shards/outcome(of:)``.
    public func outcome(of call: CallID) async throws -> CallOutcome { try await shards.outcome(of: call) }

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

    /// Waits until a condition is true of the actor, on any member or client.
    ///
    /// ```swift
    /// try await carts[id].wait { try await $0.total() > 100 }
    /// ```
    ///
    /// The condition is checked now, and again after the actor's updates. It may miss a state that lasts only a moment, and the state may have
    /// changed again when this method returns. The wait continues through failovers and resizes, and can be cancelled.
    ///
    /// - Parameters:
    ///   - timeout: The longest wait; by default, the time limit of a call.
    ///   - condition: Awaits one query of the handle that it gets. The query names no further keys.
    /// - Throws: The error of the query or of the condition, `timedOut`, or `invalid` if the condition does anything else with actors.
    public nonisolated(nonsending) func wait(
        timeout: Duration? = nil, until condition: nonisolated(nonsending) (Self) async throws -> Bool
    ) async throws {
        try await wait(timeout: timeout, for: { try await condition($0) ? () : nil })
    }

    /// Waits until a query of the actor gives a value, and returns that value. The rules of ``wait(timeout:until:)`` apply.
    @_disfavoredOverload  // With `try?`, the compiler would choose this method for a condition, and return at `false`.
    public nonisolated(nonsending) func wait<Value>(
        timeout: Duration? = nil, for value: nonisolated(nonsending) (Self) async throws -> Value?
    ) async throws -> Value {
        let shards = shards
        try shards.checkPresent()
        let wait = QueryWait(of: shards.id, key: try actorKey.digest, hasLeft: { shards.hasLeft }) {
            query, mode, timeout in
            let call = try ShardMethod.snapshot.call(KeySnapshotQuery(call: query.call, owner: nil))
            let result = try await shards.within(timeout).ask(call, about: NamedKeys(query.keys), mode: mode)
            // A method of the shard itself answers with an array of bytes.
            return (result: result, answer: try WireWriter.bytes(of: result))
        }
        return try await wait.value(within: timeout ?? .nanoseconds(shards.timeout)) { try await value(self) }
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
