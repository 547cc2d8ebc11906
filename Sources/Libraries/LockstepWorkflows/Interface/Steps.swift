import FoundationEssentials
import LockstepShards

/// The steps of a running workflow, apart from its calls of actors.
///
/// Each method throws a ``WorkflowError`` once the workflow is cancelled. It throws `CancellationError` when the code has to stop for now, as
/// before a long wait. Let both errors pass.
public struct Steps: Sendable {
    let runner: WorkflowRunner

    /// The ID of the workflow.
    public var id: String { runner.id }

    /// Runs work outside the cluster at least once, and records its result.
    ///
    /// ```swift
    /// let receipt = try await steps.perform("charge", attempts: 10) { key in try await gateway.charge(card, idempotencyKey: key) }
    /// ```
    ///
    /// - Parameters:
    ///   - name: The name of the step in the journal.
    ///   - attempts: The most attempts that may fail. The pause after a failure grows from 100 milliseconds to a minute.
    ///   - timeout: The time after which an attempt's task is cancelled. The attempt fails when the work has returned.
    ///   - work: The work. It gets a key that is the same in each attempt, and that no other step has.
    /// - Throws: A ``TerminalError`` of the work, or the error of the last attempt.
    public func perform<Value: Codable & Sendable>(
        _ name: String, attempts: Int = .max, timeout: Duration = .seconds(60),
        _ work: @escaping @Sendable (_ key: String) async throws -> Value
    ) async throws -> Value {
        guard attempts > 0, timeout > .zero else {
            throw LockstepError(
                .invalid, "The step \"\(name)\" has \(attempts) attempts of \(timeout); both must be positive.")
        }
        let outcome = try await runner.step(StepID("perform \"\(name)\"")) { attempt in
            try await StepAction.ofAttempt { error in
                !(error is any TerminalError) && attempt.number < attempts
            } _: {
                guard let result = try await value(within: timeout, of: { try await work(attempt.key) }) else {
                    throw LockstepError(
                        .timedOut,
                        "An attempt at \"\(name)\" has not ended within \(timeout). Give the step a longer `timeout`.")
                }
                return result
            }
        }
        return try runner.value(of: outcome)
    }

    /// Runs work without a result, as ``perform(_:attempts:timeout:_:)->Value`` does.
    public func perform(
        _ name: String, attempts: Int = .max, timeout: Duration = .seconds(60),
        _ work: @escaping @Sendable (_ key: String) async throws -> Void
    ) async throws {
        let _: NoResult = try await perform(name, attempts: attempts, timeout: timeout) { key -> NoResult in
            try await work(key)
            return NoResult()
        }
    }

    /// Waits for some time, also through restarts. A workflow that waits has no task.
    public func sleep(for duration: Duration) async throws {
        let _: NoResult = try runner.value(of: await runner.step(StepID("sleep")) { _ in .sleep(duration) })
    }

    /// Waits until a date. A date in the past ends the wait at once.
    public func sleep(until date: Date) async throws {
        let _: NoResult = try runner.value(of: await runner.step(StepID("sleep")) { _ in .sleepUntil(date) })
    }

    /// Returns the value of the earliest signal of a name that the workflow has not received yet; nil if there is none within `timeout`.
    ///
    /// - Throws: `decodingFailed` if the sender has used another type. That signal then counts as received.
    public func receive<Value: Codable>(_ signal: Signal<Value>, within timeout: Duration) async throws -> Value? {
        guard let bytes = try await receive(signal.name, within: timeout) else { return nil }
        do {
            return .some(try runner.scope.value(in: bytes) as Value)
        } catch {
            throw LockstepError(
                .decodingFailed,
                "The signal \"\(signal.name)\" is no \(Value.self): \(error). Let its sender use the workflow's `Signal`."
            )
        }
    }

    /// Returns true as soon as the workflow has a signal without a value, and false if it has none within `timeout`.
    public func receive(_ signal: Signal<Void>, within timeout: Duration) async throws -> Bool {
        try await receive(signal.name, within: timeout) != nil
    }

    private func receive(_ name: String, within timeout: Duration) async throws -> [UInt8]? {
        let bytes = try await runner.step(StepID("signal \"\(name)\"")) { _ in .receive(name, timeout: timeout) }.value
        // No value has an empty encoding.
        return bytes.isEmpty ? nil : bytes
    }

    /// Starts another workflow exactly once, and does not wait for its result. See ``WorkflowHandle/start(_:timeLimit:)``.
    ///
    /// ```swift
    /// try await steps.start(billing, id: "\(plan.customer)/\(plan.month + 1)", plan.next)
    /// ```
    public func start<Input>(
        _ workflow: Workflow<Input, some Sendable>, id: String, _ input: Input, timeLimit: Duration? = nil
    ) async throws {
        let input = try WireWriter.bytes(of: input)
        let step = StepID("start of \"\(workflow.name)\"", digest: (try WireWriter.bytes(of: id) + input).digest)
        let _: NoResult = try runner.value(
            of: await runner.step(step) { _ in .start(workflow.name, id: id, input: input, timeLimit: timeLimit) })
    }

    /// Waits until another workflow has ended, and returns its result. A cancellation ends the wait, and not the other workflow.
    ///
    /// - Throws: The other workflow's error, or `noSuchActor` if that workflow does not exist or is removed.
    public func result<Output>(of workflow: Workflow<some Codable & Sendable, Output>, id: String) async throws
        -> Output
    {
        let step = StepID("result of \"\(workflow.name)\"", digest: Array(id.utf8).digest)
        let outcome = try await runner.step(step) { _ in .awaitResult(of: workflow.name, id: id, ownName: runner.name) }
        return try runner.value(of: outcome, decode: workflow.decode)
    }

    /// Adds code that runs if the workflow fails later. The closures run in reverse order, and their calls are steps too.
    ///
    /// A cancellation does not interrupt the closures. If a closure throws, the others still run, and the workflow fails with
    /// ``WorkflowError/undoFailed(cause:errors:)``.
    public func addUndo(_ undo: @escaping @Sendable () async throws -> Void) { runner.addUndo(undo) }

    /// Returns false in a workflow that an earlier release has run past this point, and true in any other workflow. Later calls
    /// with the same name get the same answer.
    ///
    /// ```swift
    /// if try await steps.patched("insurance") { try await policies[steps.id].open() }
    /// ```
    public func patched(_ name: String) async throws -> Bool { try await runner.isPatched(name) }
}
