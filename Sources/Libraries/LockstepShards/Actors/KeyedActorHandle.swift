/// The `ActorHandle` of one ``KeyedActor``, such as `carts[id]`: the type `KeyHandle` that ``Replicated(key:level:)`` adds to the actor.
@_documentation(visibility: internal)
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
    public func outcome(of call: CallID) async throws -> CallID.Outcome { try await shards.outcome(of: call) }

    /// The means to wait for the actor and to read its changes.
    @_documentation(visibility: internal)
    public var lockstepFollower: AnyActorFollower<Replica.Change> {
        get throws { AnyActorFollower(try KeyFollower(of: actorKey, in: shards)) }
    }
}
