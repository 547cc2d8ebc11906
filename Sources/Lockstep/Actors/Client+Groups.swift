import Distributed

extension Client {
    /// Opens a session with a group, and returns the handle to call it: the one that members have.
    ///
    /// Updates and queries work as they do on a member, and so do the handle's `pipeline` and `on(_:)`, ``Group/changes``, and
    /// `all` for methods that are no updates.
    /// A method that needs a replica of the client's own throws ``LockstepError/Code/unsupported``. An error that a method throws comes
    /// as it is if it is `Codable`, and otherwise as ``LockstepError/Code/methodThrew``, with its description.
    ///
    /// The session lasts until ``close()``, or until the group has not heard of the client for
    /// ``ClientConfiguration/sessionTimeout``: then calls throw ``LockstepError/Code/sessionExpired``, and asking for the
    /// group again opens another session.
    ///
    /// - Parameters:
    ///   - type: The actor.
    ///   - group: The group's name.
    ///   - policy: Which member is called.
    /// - Throws: ``LockstepError``: ``LockstepError/Code/groupNotHosted`` if no member hosts the group in time,
    ///   ``LockstepError/Code/schemaMismatch`` if it is of another actor; or `CancellationError`.
    public func group<Replica: ReplicatedActor>(
        _ type: Replica.Type, _ group: GroupID, through policy: MemberPolicy = .first
    ) async throws -> Replica.Handle {
        try group.check()
        let channel = ClientChannel(
            core, group, Replica.schema, policy, changes: ChangeFeed(kept: configuration.changesKept)
        ) { bytes in
            let change: Replica.Change = try WireReader.value(in: bytes)
            return change
        }
        try await channel.open()
        return Replica.Handle(Group(channel))
    }
}
