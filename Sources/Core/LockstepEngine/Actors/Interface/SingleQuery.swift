import Synchronization

/// Takes the one query that the closure of `watch` or `wait` may make.
final class SingleQuery<Note: Sendable>: CallInterceptor {
    /// Returns the encoded result of a query, and a note for the caller of ``run(_:)``.
    typealias Ask = @Sendable (InterceptedCall) async throws -> (result: [UInt8], note: Note)

    private enum State {
        case unused
        case asked
        case answered(Note)
        case failed(any Error)
    }

    private let operation: String
    private let actor: GroupID
    private let key: UInt64?
    private let ask: Ask
    private let state = Mutex(State.unused)

    /// - Parameters:
    ///   - operation: The name of the method that has got the closure.
    ///   - key: The position of the actor's key; nil for a group.
    init(for operation: String, of actor: GroupID, key: UInt64?, ask: @escaping Ask) {
        self.operation = operation
        self.actor = actor
        self.key = key
        self.ask = ask
    }

    /// Returns the result of `body`, and the note of the query that `body` has made.
    ///
    /// - Throws: The error of the query, also if `body` has caught that error.
    nonisolated(nonsending) func run<Value>(_ body: nonisolated(nonsending) () async throws -> Value)
        async throws -> (Value, Note)
    {
        try CallInterception.checkAbsence()
        let value = try await CallInterception.run(with: self, body)
        switch state.withLock({ $0 }) {
        case .answered(let note): return (value, note)
        case .failed(let error): throw error
        case .unused, .asked: throw refusal
        }
    }

    func result<Value: Codable & Sendable>(
        of call: InterceptedCall, ask _: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let isOfActor = call.actor == actor && (key == nil || call.keys.first == key)
        guard isOfActor, call.method?.isQuery == true, case .unused = state.withLock({ exchange(&$0, with: .asked) })
        else { throw refusal }
        do {
            let (result, note) = try await ask(call)
            state.withLock { $0 = .answered(note) }
            return try NoResult() as? Value ?? call.scope.value(in: result)
        } catch {
            state.withLock { $0 = .failed(error) }
            throw error
        }
    }

    var refusal: LockstepError {
        LockstepError(
            .invalid,
            "The closure of `\(operation)` must await exactly one query of its own actor in \"\(actor)\". Let one query return all that the closure needs."
        )
    }
}
