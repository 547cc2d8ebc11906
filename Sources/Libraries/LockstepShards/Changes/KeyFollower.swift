/// The means by which a handle waits for the actor of one key, and reads its changes.
struct KeyFollower<Replica: ReplicatedActor>: ActorFollower {
    let shards: Shards<Replica>
    let actorKey: any ShardKey
    let timeLimit: Duration
    /// The position of the key.
    private let owner: UInt64

    init(of key: some ShardKey, in shards: Shards<Replica>) throws {
        try shards.checkPresent()
        self.shards = shards
        actorKey = key
        timeLimit = .nanoseconds(try shards.timeout)
        owner = try key.digest
    }

    var actor: GroupID { shards.id }
    var key: UInt64? { owner }
    var hasLeft: Bool { shards.hasLeft }

    func ask(_ query: InterceptedCall, _ mode: QueryMode, within timeout: Duration) async throws
        -> (result: [UInt8], answer: [UInt8])
    {
        let call = try ShardMethod.snapshot.call(KeySnapshotQuery(call: query.call, owner: nil))
        let result = try await shards.within(timeout).ask(call, about: NamedKeys(query.keys), mode: mode)
        // A method of the shard itself answers with an array of bytes.
        return (result: result, answer: try WireWriter.bytes(of: result))
    }

    func snapshot(of query: InterceptedCall) async throws -> [UInt8] {
        let call = try ShardMethod.snapshot.call(KeySnapshotQuery(call: query.call, owner: owner))
        return try await shards.reading(.linearizable).ask(call, about: NamedKeys(query.keys), mode: nil)
    }

    nonisolated(nonsending) func changes(after cursor: ChangeCursor?) async throws -> Changes<Replica.Change> {
        if let cursor, cursor != ChangeCursor(ofKey: cursor.version) {
            throw LockstepError(
                .invalid,
                "The cursor \(cursor) is not that of a key. Use the cursor of one of the key's changes, or begin with `watch`."
            )
        }
        let start = if let cursor { cursor.version } else { try await keptChanges(after: nil).cursor }
        return Changes(KeyChangeReader(source: self, cursor: start))
    }

    /// Asks the key's shard for the changes that it keeps.
    ///
    /// - Parameters:
    ///   - cursor: The number of the last known change; nil to ask only for the present cursor.
    ///   - timeout: The time limit of a query that waits at its replica until there is a change; nil for an answer at once.
    nonisolated(nonsending) func keptChanges(after cursor: UInt64?, waitingUpTo timeout: Duration? = nil) async throws
        -> ChangeQuery.Answer
    {
        let call = try ShardMethod.changes.call(ChangeQuery(owner: owner, after: cursor))
        // A replica that is behind the watcher's cursor would report a gap.
        let current = shards.reading(.linearizable).within(timeout ?? timeLimit)
        return try WireReader.value(
            in: await current.ask(call, about: NamedKeys([owner]), mode: timeout == nil ? nil : .waiting))
    }
}

extension Shards {
    /// Returns the changes that are published for a key after a cursor, or after this method has returned.
    ///
    /// - Parameters:
    ///   - key: The key that is watched.
    ///   - cursor: The cursor of an earlier change of the same key, from any member or client.
    /// - Throws: `invalid` for the cursor of a group, such as `.end(of: version)`. A key's changes are not numbered by versions.
    @_spi(Services)
    public nonisolated(nonsending) func changes(of key: some ShardKey, after cursor: ChangeCursor? = nil) async throws
        -> Changes<Replica.Change>
    {
        try await KeyFollower(of: key, in: self).changes(after: cursor)
    }
}
