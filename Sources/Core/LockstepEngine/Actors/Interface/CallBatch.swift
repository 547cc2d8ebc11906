import Synchronization

/// The updates of a batch, for the code that ``Replicated(level:)`` generates. The handle's `batch` fills it.
@_documentation(visibility: internal)
public struct CallBatch: Sendable {
    @usableFromInline var calls = CallList()
    @usableFromInline let results = BatchResults()

    /// Adds the call of a method, by its number in ``ActorSchema``.
    ///
    /// - Throws: ``LockstepError/Code/encodingFailed``; then nothing was added.
    @inlinable
    public mutating func add<Value>(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) throws -> BatchedCall<Value> {
        try calls.append(method, arguments)
        return BatchedCall(results: results, index: calls.count - 1)
    }
}

/// One call of a batch. Its result is available when the batch has ended.
public struct BatchedCall<Value>: Sendable {
    private let results: BatchResults
    private let index: Int

    @usableFromInline
    init(results: BatchResults, index: Int) {
        self.results = results
        self.index = index
    }

    /// The result of the call.
    ///
    /// - Throws: The method's error; the error of the batch, if that has no outcome; or ``LockstepError/Code/notExecuted`` if the
    ///   batch was not sent, or has not ended yet.
    public var value: Value { get throws { try results[index].value() } }
}

/// The outcomes that the calls of one batch share.
@usableFromInline
final class BatchResults: Sendable {
    private static let unsent = LockstepError(
        .notExecuted, "The batch has not run. Read the results of its calls after `batch` has returned.")

    private let outcomes = Mutex<Result<[ReplyOutcome], any Error>>(.failure(unsent))

    fileprivate func set(_ result: Result<[ReplyOutcome], any Error>) { outcomes.withLock { $0 = result } }

    fileprivate subscript(index: Int) -> ReplyOutcome {
        get throws { try outcomes.withLock { try $0.get()[index] } }
    }
}

extension Group {
    /// Runs many updates as one, and returns the result of `build`, which adds them. The handle's `batch` calls this.
    ///
    /// ```swift
    /// let calls = try await inventory.batch { batch in try items.map { try batch.receive(1, of: $0) } }
    /// let quantities = try calls.map { try $0.value }
    /// ```
    ///
    /// The calls run in their order, with no other update between them, and share one ``UpdateContext/version``. A call that throws
    /// does not stop the calls after it.
    ///
    /// - Throws: The error of `build`, and then nothing was sent; a ``LockstepError`` about the batch as a whole; or the first error
    ///   that a call has thrown.
    public nonisolated(nonsending) func batch<Value>(_ build: (inout CallBatch) throws -> Value) async throws -> Value {
        var batch = CallBatch()
        let value = try build(&batch)
        guard batch.calls.count > 0 else { return value }
        let outcomes: [ReplyOutcome]
        do {
            outcomes = try await run(batch.calls)
        } catch {
            batch.results.set(.failure(error))
            throw error
        }
        batch.results.set(.success(outcomes))
        if let error = outcomes.lazy.compactMap(\.error).first { throw error }
        return value
    }

    /// Runs calls as one update, and returns an outcome for each.
    package nonisolated(nonsending) func run(_ calls: CallList) async throws -> [ReplyOutcome] {
        let outcomes: BatchOutcomes = try await update(RuntimeMethod.batch) { $0.add(encoded: calls.calls) }
        return try outcomes.checked(count: calls.count)
    }
}
