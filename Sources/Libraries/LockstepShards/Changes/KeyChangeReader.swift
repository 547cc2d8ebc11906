/// Reads the changes that are published for one key. It follows its key through resizes and failures.
struct KeyChangeReader<Replica: ReplicatedActor>: ChangeReader {
    /// The pause before a shard that does not answer is asked again.
    private static var retryPause: Duration { .milliseconds(50) }
    /// The time limit of a query that waits for changes. A replica uses half of it.
    private static var waitTimeout: Duration { .seconds(20) }

    let source: KeyFollower<Replica>
    /// The cursor after the fetched changes.
    var cursor: UInt64
    var fetched: ArraySlice<KeptChange> = []

    /// Waits for the next change, also while the key's shard is unavailable.
    ///
    /// - Throws: `CancellationError`, or a `LockstepError` when the node has left, the client is closed or the actor is deleted.
    nonisolated(nonsending) mutating func next() async throws -> Changes<Replica.Change>.Element {
        while true {
            if let change = fetched.popFirst() {
                if let key = change.actorKey, !source.actorKey.equals(encoded: key) { continue }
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
        do {
            return try await source.keptChanges(after: cursor, waitingUpTo: Self.waitTimeout)
        } catch is LockstepError {
            // One replica has failed or refused. An ordinary query finds another replica, or the reason why there is none.
        }
        while true {
            do {
                let answer = try await source.keptChanges(after: cursor)
                if answer.changes.isEmpty { try await sleep(for: Self.retryPause) }
                return answer
            } catch let error as LockstepError where error.isTransient && !source.hasLeft {
                try await sleep(for: Self.retryPause)
            }
        }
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
