/// The changes that are published for one key, in their order. The sequence follows its key through resizes and failures.
///
/// ```swift
/// for try await news in try await carts[id].changes {
///     switch news {
///     case .change(let change, let cursor): print("\(cursor): \(change)")
///     case .lagged: print("some changes were missed, so read the cart again")
///     }
/// }
/// ```
///
/// A shard keeps the last 16,384 changes of its keys, up to 16 MiB. A watcher that needs an earlier change gets `lagged`.
public struct KeyChanges<Replica: ReplicatedActor>: AsyncSequence, Sendable {
    fileprivate let shards: Shards<Replica>
    fileprivate let owner: UInt64
    fileprivate let key: any ShardKey
    /// The cursor after which the sequence begins.
    public let start: ChangeCursor

    /// Returns an iterator that starts at the beginning of the sequence.
    public func makeAsyncIterator() -> Iterator { Iterator(source: self, cursor: start.version) }

    /// An iterator over the changes of a key.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        /// The pause before a shard that does not answer is asked again.
        private static var retryPause: Duration { .milliseconds(50) }
        /// The time limit of a query that waits for changes. A replica uses half of it.
        private static var waitTimeout: Duration { .seconds(20) }

        fileprivate let source: KeyChanges
        /// The cursor after the fetched changes.
        fileprivate var cursor: UInt64
        fileprivate var fetched: ArraySlice<KeptChange> = []

        /// Waits for the next change, also while the key's shard is unavailable. Never returns nil.
        ///
        /// - Throws: `CancellationError`, or a `LockstepError` when the node has left, the client is closed or the actor is deleted.
        public nonisolated(nonsending) mutating func next() async throws -> Publication<Replica.Change>? {
            while true {
                if let change = fetched.popFirst() {
                    if let key = change.actorKey, !source.key.equals(encoded: key) { continue }
                    let cursor = ChangeCursor(ofKey: change.item.number)
                    // A change of another release that this program cannot decode counts as missed.
                    let value = Result<Replica.Change, any Error> {
                        try source.shards.referenceScope.value(in: change.bytes.value)
                    }
                    guard case .success(let value) = value else { return .lagged(cursor: cursor) }
                    return .change(value, cursor: cursor)
                }
                let answer = try await fetch()
                cursor = answer.cursor
                fetched = answer.changes[...]
                if answer.hasLagged { return .lagged(cursor: ChangeCursor(ofKey: cursor)) }
            }
        }

        /// Returns the key's next changes. The replica keeps the query until there are some, and answers without any after some seconds.
        private nonisolated(nonsending) func fetch() async throws -> ChangeQuery.Answer {
            try CallInterception.checkAbsence()
            let question = ChangeQuery(owner: source.owner, after: cursor)
            do {
                return try await source.shards.within(Self.waitTimeout).answer(question, mode: .waiting)
            } catch is LockstepError {
                // One replica has failed or refused. An ordinary query finds another replica, or the reason why there is none.
            }
            while true {
                do {
                    let answer = try await source.shards.answer(question)
                    if answer.changes.isEmpty { try await sleep(for: Self.retryPause) }
                    return answer
                } catch let error as LockstepError where error.isTransient && !source.shards.hasLeft {
                    try await sleep(for: Self.retryPause)
                }
            }
        }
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
        -> KeyChanges<Replica>
    {
        try checkPresent()
        let owner = try key.digest
        if let cursor, cursor != ChangeCursor(ofKey: cursor.version) {
            throw LockstepError(
                .invalid,
                "The cursor \(cursor) is not that of a key. Use the cursor of one of the key's changes, or begin with `watch`."
            )
        }
        let start =
            if let cursor { cursor } else { ChangeCursor(ofKey: try await answer(ChangeQuery(owner: owner)).cursor) }
        return KeyChanges(shards: self, owner: owner, key: key, start: start)
    }

    nonisolated(nonsending) func answer(_ question: ChangeQuery, mode: QueryMode? = nil) async throws
        -> ChangeQuery.Answer
    {
        let call = try ShardMethod.changes.call(question)
        // A replica that is behind the watcher's cursor would report a gap.
        return try WireReader.value(
            in: await reading(.linearizable).ask(call, about: NamedKeys([question.owner]), mode: mode))
    }

    /// Returns the result of the query that `body` makes, and the changes of a key that this result lacks.
    nonisolated(nonsending) func watch<Value>(
        _ key: some ShardKey, _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> (snapshot: Value, changes: KeyChanges<Replica>) {
        try checkPresent()
        let owner = try key.digest
        let snapshot = SingleQuery.snapshot(of: id, key: owner) { query in
            let call = try ShardMethod.snapshot.call(KeySnapshotQuery(call: query.call, owner: owner))
            return try await reading(.linearizable).ask(call, about: NamedKeys(query.keys), mode: nil)
        }
        let (value, cursor) = try await snapshot.run(body)
        return (value, try await changes(of: key, after: cursor))
    }
}

extension ShardKey {
    /// Returns true if some bytes encode an equal key. Equal keys may have different encodings.
    fileprivate func equals(encoded bytes: [UInt8]) -> Bool {
        // Bytes that do not decode are another key.
        (try? WireReader.value(in: bytes)) == self
    }
}

extension ChangeCursor {
    init(ofKey number: UInt64) { self.init(version: number, index: 0) }
}
