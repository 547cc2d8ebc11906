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
    fileprivate let encodedKey: [UInt8]
    /// The cursor after which the sequence begins.
    public let start: ChangeCursor

    /// Returns an iterator that starts at the beginning of the sequence.
    public func makeAsyncIterator() -> Iterator { Iterator(source: self, cursor: start.version) }

    /// An iterator over the changes of a key.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        /// The pause before a shard that does not answer is asked again.
        private static var retryPause: Duration { .milliseconds(50) }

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
                    if let key = change.actorKey, key != source.encodedKey { continue }
                    let cursor = ChangeCursor(ofKey: change.item.number)
                    // A change of another release that this program cannot decode counts as missed.
                    let value = Result<Replica.Change, any Error> {
                        try source.shards.groups.referenceScope.value(in: change.bytes.value)
                    }
                    guard case .success(let value) = value else { return .lagged(cursor: cursor) }
                    return .change(value, cursor: cursor)
                }
                let answer = try await fetch()
                cursor = answer.cursor
                fetched = answer.changes[...]
                if answer.hasLagged { return .lagged(cursor: ChangeCursor(ofKey: cursor)) }
                if fetched.isEmpty { try await waitForNews(after: answer) }
            }
        }

        private nonisolated(nonsending) func waitForNews(after answer: ChangeQuery.Answer) async throws {
            let groups = source.shards.groups
            try await groups.watchers.wait(for: source.owner, after: answer) { sequence in
                try await groups.withGroup(answer.shard) {
                    try await Replica.Handle($0).reading(.local).group.ask(.news, sequence)
                }
            }
        }

        private nonisolated(nonsending) func fetch() async throws -> ChangeQuery.Answer {
            while true {
                do {
                    return try await source.shards.answer(ChangeQuery(owner: source.owner, after: cursor))
                } catch let error as LockstepError where error.isTransient && !source.shards.groups.hasLeft {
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
    ///   - cursor: The cursor of an earlier change of the same key, from any member or client, or ``KeyedActor/changeCursor``.
    /// - Throws: `invalid` for the cursor of a group, such as `.end(of: version)`. A key's changes are not numbered by versions.
    public nonisolated(nonsending) func changes(of key: some ShardKey, after cursor: ChangeCursor? = nil) async throws
        -> KeyChanges<Replica>
    {
        let owner = try key.digest
        if let cursor, cursor != ChangeCursor(ofKey: cursor.version) {
            throw LockstepError(
                .invalid,
                "The cursor \(cursor) is not that of a key. Use the cursor of one of the key's changes, or let a query return `changeCursor`."
            )
        }
        let start =
            if let cursor { cursor } else { ChangeCursor(ofKey: try await answer(ChangeQuery(owner: owner)).cursor) }
        return KeyChanges(shards: self, owner: owner, encodedKey: try WireWriter.bytes(of: key), start: start)
    }

    fileprivate nonisolated(nonsending) func answer(_ question: ChangeQuery) async throws -> ChangeQuery.Answer {
        let call = try ShardMethod.changes.call(question)
        // A replica that is behind the watcher's cursor would report a gap.
        let bytes: [UInt8] = try await reading(.linearizable).query(NamedKeys([question.owner]), call.method) {
            $0.add(encodedBytes: call.arguments)
        }
        return try WireReader.value(in: bytes)
    }
}

extension ChangeCursor {
    init(ofKey number: UInt64) { self.init(version: number, index: 0) }
}
