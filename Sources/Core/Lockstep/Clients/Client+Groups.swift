import Distributed

extension Client {
    /// Opens a session with a group, and returns a handle of the same type that members use.
    ///
    /// Updates and queries work as they do on a member, and so do the handle's `pipeline` and `on(_:)`, ``Group/changes``, and
    /// `all` for methods other than updates. A method that needs a local replica throws
    /// ``LockstepError/Code/unsupported``. A method's error arrives unchanged if it is `Codable`, and otherwise as
    /// ``LockstepError/Code/methodThrew``, with its description.
    ///
    /// The session lasts until ``close()``, until the group has not heard from the client for
    /// ``ClientConfiguration/sessionTimeout``, or until a new history of the group begins (``HistoryID``). In the last
    /// two cases the next call opens another session, and the actor then sees another ``UpdateContext/client``.
    ///
    /// - Parameters:
    ///   - type: The actor.
    ///   - group: The group's name.
    ///   - policy: The rule that chooses the member to call.
    /// - Throws: ``LockstepError``: ``LockstepError/Code/groupNotHosted`` if no member hosts the group in time,
    ///   ``LockstepError/Code/schemaMismatch`` if its actor is incompatible; or `CancellationError`.
    public func group<Replica: ReplicatedActor>(
        _ type: Replica.Type, _ group: GroupID, through policy: MemberPolicy = .first
    ) async throws -> Replica.Handle {
        let channel = try await openChannel(to: group, of: type, Replica.cachedSchema, through: policy, renews: true)
        share(channel, to: group, of: type)
        return Replica.Handle(Group(channel))
    }

    /// Returns a handle whose calls throw `sessionExpired` after its one session has ended, for a service that keeps state with that session.
    @_spi(Services)
    public func session<Replica: ReplicatedActor>(with type: Replica.Type, _ group: GroupID) async throws
        -> Replica.Handle
    {
        Replica.Handle(try await open(group, Replica.cachedSchema, through: .first, renews: false))
    }

    /// Opens a session with a group whose actor this program knows only by its schema, as a binding for another language does.
    ///
    /// ```swift
    /// let group = try await client.group("inventory", schema: schema)
    /// let total: EncodedValue = try await group.update(schema.methods[0].number) { try $0.add(5) }
    /// ```
    ///
    /// - Throws: As ``group(_:_:through:)``.
    public func group(
        _ group: GroupID, schema: ActorSchema, through policy: MemberPolicy = .first
    ) async throws -> Group<DynamicActor> {
        try await open(group, schema, through: policy, renews: true)
    }

    package func open<Replica>(
        _ group: GroupID, _ schema: ActorSchema, through policy: MemberPolicy, renews: Bool,
        as identity: SessionKey? = nil
    ) async throws -> Group<Replica> {
        Group(try await openChannel(to: group, of: Replica.self, schema, through: policy, renews: renews, as: identity))
    }

    private func openChannel(
        to group: GroupID, of type: (some ReplicatedActor).Type, _ schema: ActorSchema, through policy: MemberPolicy,
        renews: Bool, as identity: SessionKey? = nil
    ) async throws -> ClientChannel {
        try group.check()
        let channel = channel(to: group, of: type, schema, through: policy, renews: renews)
        try await channel.open(as: identity)
        return channel
    }

    /// Returns a channel that has no session yet.
    func channel<Replica: ReplicatedActor>(
        to group: GroupID, of type: Replica.Type, _ schema: ActorSchema, through policy: MemberPolicy, renews: Bool
    ) -> ClientChannel {
        ClientChannel(self, group, schema, policy, changesKept: configuration.changesKept, renews: renews) {
            [scope = core.referenceScope] bytes in
            let change: Replica.Change = try scope.value(in: bytes)
            return change
        }
    }
}
