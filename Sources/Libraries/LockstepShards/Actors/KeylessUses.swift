// Overloads for an actor by key that is used like one group. They return the right types, so that the next lines add no errors.
// They are deprecated instead of unavailable, because the compiler would pass over an unavailable overload and choose the general method.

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
