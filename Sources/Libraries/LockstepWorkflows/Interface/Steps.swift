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
    ///   - timeout: The time after which an attempt is cancelled, and counts as failed.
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
    public func receive<Value>(_ signal: Signal<Value>, within timeout: Duration) async throws -> Value? {
        let outcome = try await runner.step(StepID("signal \"\(signal.name)\"")) { _ in
            .receive(signal.name, timeout: timeout)
        }
        return outcome == .result([]) ? nil : .some(try runner.value(of: outcome) as Value)
    }

    /// Adds code that runs if the workflow fails later. The closures run in reverse order, and their calls are steps too.
    ///
    /// A cancellation does not interrupt the closures. If a closure throws, the others still run, and the workflow fails with
    /// ``WorkflowError/undoFailed(cause:errors:)``.
    public func addUndo(_ undo: @escaping @Sendable () async throws -> Void) { runner.addUndo(undo) }

    /// Returns false in a workflow that an earlier release has run past this point, and true in any other workflow.
    ///
    /// ```swift
    /// if try await steps.patched("insurance") { try await policies[steps.id].open() }
    /// ```
    public func patched(_ name: String) async throws -> Bool {
        let marker = StepID("patch \"\(name)\"")
        guard !runner.hasRecorded(otherStepThan: marker) else { return false }
        let _: NoResult = try runner.value(of: await runner.step(marker) { _ in .end(.result([])) })
        return true
    }
}
