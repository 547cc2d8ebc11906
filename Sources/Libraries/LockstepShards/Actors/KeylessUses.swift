// Overloads for an actor by key that is used like one group. They return the right types, so that the next lines add no errors.
// They are deprecated instead of unavailable, because the compiler would pass over an unavailable overload and choose the general method.

extension Node {
    /// Always throws `unsupported`, because an actor by key needs shards.
    @_documentation(visibility: internal)
    @available(*, deprecated, message: "an actor by key is hosted in shards; add 'shards:'")
    public func host<Replica: KeyedActor>(
        _ group: GroupID, placement: ReplicaPlacement = .everyone, options: GroupOptions = GroupOptions(),
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded where Replica.Effect == Never { throw ActorTable<Replica>.notSharded }

    /// Always throws `unsupported`, because an actor by key needs shards.
    @_documentation(visibility: internal)
    @available(*, deprecated, message: "an actor by key is hosted in shards; add 'shards:'")
    public func host<Replica: KeyedActor>(
        _ group: GroupID, placement: ReplicaPlacement = .everyone, options: GroupOptions = GroupOptions(),
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded { throw ActorTable<Replica>.notSharded }
}

extension Client {
    /// Always throws `unsupported`, because an actor by key has shards.
    @_documentation(visibility: internal)
    @available(*, deprecated, message: "an actor by key has shards; use 'shards(_:_:)'")
    public func group<Replica: KeyedActor>(
        _ type: Replica.Type, _ group: GroupID, through policy: MemberPolicy = .first
    )
        async throws -> Replica.Sharded
    {
        throw LockstepError(.unsupported, "\(type) has an actor for each key. Ask the client for `shards(_:_:)`.")
    }
}

extension ReplicatedActor {
    /// Fails the running update, because a call of an actor by key needs a key.
    @_documentation(visibility: internal)
    @available(*, deprecated, message: "a call of an actor by key needs a key; add 'key:'")
    public func call<Target: KeyedActor>(_ type: Target.Type, _ name: GroupID) -> Target.Sharded.Deferred {
        call(type, name, shards: 1)
    }

    /// Fails the running update, because a call of an actor by key needs a key.
    @_documentation(visibility: internal)
    @available(*, deprecated, message: "a call of an actor by key needs a key; add 'key:'")
    public func call<Target: KeyedActor>(_ type: Target.Type, _ name: GroupID, shards: Int) -> Target.Sharded.Deferred {
        var outlet = KeyedOutlet(actorSystem, type, ActorID(name), shards: shards)
        outlet.refusal = LockstepError(
            .unsupported, "\(type) has an actor for each key. Add `key:` to the call of \"\(name)\".")
        return Target.Sharded.Deferred(outlet)
    }
}
