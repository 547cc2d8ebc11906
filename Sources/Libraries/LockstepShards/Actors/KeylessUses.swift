// The overload for an actor by key that is used like one group. It returns the right type, so that the next lines add no errors.
// It is deprecated instead of unavailable, because the compiler would pass over an unavailable overload and choose the general method.

extension Client {
    /// Always throws `unsupported`, because an actor by key has shards.
    @_documentation(visibility: internal)
    @available(*, deprecated, message: "an actor by key has shards; use 'shards(_:_:)'")
    public func group<Replica: KeyedActor>(
        _ type: Replica.Type, _ group: GroupID, through policy: Client.MemberPolicy = .first
    )
        async throws -> Replica.Sharded
    {
        throw LockstepError(.unsupported, "\(type) has an actor for each key. Ask the client for `shards(_:_:)`.")
    }
}
