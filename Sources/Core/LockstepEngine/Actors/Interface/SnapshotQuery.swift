import Synchronization

/// Runs the one query with which a watch begins, and keeps its cursor.
package final class SnapshotQuery: CallInterceptor {
    private let actor: GroupID
    private let key: UInt64?
    private let ask: @Sendable (InterceptedCall) async throws -> [UInt8]
    private let state = Mutex(State.unused)

    private enum State: Equatable {
        case unused
        case asked
        case answered(ChangeCursor)
    }

    /// - Parameters:
    ///   - key: The position of the watched key; nil for a group.
    ///   - ask: Returns the encoded ``QuerySnapshot`` of a query.
    package init(of actor: GroupID, key: UInt64?, ask: @escaping @Sendable (InterceptedCall) async throws -> [UInt8]) {
        self.actor = actor
        self.key = key
        self.ask = ask
    }

    /// Returns the result of `body`, and the cursor of the query that `body` has made.
    package nonisolated(nonsending) func run<Value>(_ body: nonisolated(nonsending) () async throws -> Value)
        async throws -> (Value, ChangeCursor)
    {
        try CallInterception.checkAbsence()
        let value = try await CallInterception.run(with: self, body)
        guard case .answered(let cursor) = state.withLock({ $0 }) else { throw refusal }
        return (value, cursor)
    }

    package func result<Value: Codable & Sendable>(
        of call: InterceptedCall, ask _: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let isOfWatchedActor = call.actor == actor && (key == nil || call.keys.first == key)
        guard isOfWatchedActor, call.method?.isQuery == true, state.withLock({ exchange(&$0, with: .asked) }) == .unused
        else { throw refusal }
        let snapshot: QuerySnapshot = try WireReader.value(in: await ask(call))
        state.withLock { $0 = .answered(snapshot.cursor) }
        return try NoResult() as? Value ?? call.scope.value(in: snapshot.result)
    }

    package var refusal: LockstepError {
        LockstepError(
            .invalid,
            "The closure of `watch` must await exactly one query of the watched actor of \"\(actor)\". Let one query return all that the watcher needs."
        )
    }
}
