import FoundationEssentials
import LockstepShards
import Synchronization

/// Runs the code of one workflow from its beginning until it ends or has to wait. Steps that the journal has get their recorded outcomes.
final class WorkflowRunner: Sendable {
    /// One attempt at a step.
    struct Attempt {
        /// The number of the attempt, from 1.
        let number: Int
        /// The idempotency key of the step.
        let key: String
    }

    /// The time for which a runner waits for the outcome of a call. After that, a replay costs less than the effect's slot.
    private static let callWait = Duration.milliseconds(100)
    /// The number of refused steps after which the code counts as a loop that ignores their errors.
    private static let refusalsMax = 1000

    /// A closure that a mutex holds directly would be wrapped again at each lock.
    private struct Undo {
        let run: @Sendable () async throws -> Void
    }

    private let journal: WorkflowJournal.KeyHandle
    private let effect: EffectID
    private let nonce: UUID
    private let input: [UInt8]
    private let replay: Mutex<Replay>
    private let undoing = Mutex<[Undo]>([])

    var id: String { journal.actorKey }

    /// The name under which the workflow is hosted.
    var name: GroupID { journal.shards.id }

    /// Reads a journal. Returns nil if the effect is outdated.
    init?(_ journal: WorkflowJournal.KeyHandle, as effect: EffectID) async throws {
        var pages: [WorkflowJournal.Page] = []
        while pages.last?.isLast != true {
            do {
                guard let page = try await journal.page(from: pages.reduce(0) { $0 + $1.records.count }, for: effect)
                else { return nil }
                pages.append(page)
            } catch let error as LockstepError where error.code == .noSuchActor {
                return nil
            }
        }
        self.journal = journal
        self.effect = effect
        nonce = pages[0].nonce
        input = pages[0].input
        replay = Mutex(Replay(pages.flatMap(\.records), pending: pages.last?.pending))
    }

    // MARK: - The run

    /// Runs the workflow's code, and tells the journal how it has ended.
    ///
    /// - Throws: An error if the effect has to run again.
    func run<Input, Output>(
        _ workflow: Workflow<Input, Output>, retention: Duration,
        _ body: @Sendable (Input, Steps) async throws -> Output
    ) async throws {
        // The closures refer to this runner.
        defer { undoing.withLock { $0 = [] } }
        do {
            let input: Input = try scope.value(in: input)
            let result = await CallInterception.run(with: self) {
                await self.result { try await body(input, Steps(runner: self)) }
            }
            replay.withLock { $0.finish() }
            if case (nil, let count) = replay.withLock({ ($0.stop, $0.position) }) {
                let outcome: EncodedOutcome =
                    switch result {
                    case .success(let output): .result(try workflow.encode(output))
                    case .failure(let error): EncodedOutcome(thrown: error)
                    }
                try Task.checkCancellation()
                try await journal.finish(with: outcome, after: count, by: effect, retention: retention)
            }
        } catch {
            replay.withLock { $0.halt(Self.stop(after: error, in: "The input or the result")) }
        }
        switch replay.withLock(\.stop) {
        case nil, .suspended: break
        case .paused(let reason): try await journal.pause(because: reason, by: effect, isStuck: false)
        case .lacksPatch(let reason): try await journal.waitForUpgrade(because: reason, by: effect)
        case .failed(let error): throw error
        }
    }

    /// Runs the workflow's code, and the undoing if the code throws.
    private func result<Output>(of body: () async throws -> Output) async -> Result<Output, any Error> {
        do {
            return .success(try await body())
        } catch {
            replay.withLock { replay in
                // A view change or a removal has cancelled the task. The error then says nothing about the workflow.
                if Task.isCancelled { replay.halt(.failed(error)) }
                replay.isUndoing = true
            }
            var errors: [String] = []
            while replay.withLock({ $0.stop == nil }), let undo = undoing.withLock({ $0.popLast() }) {
                do { try await undo.run() } catch { errors.append("\(error)") }
            }
            return .failure(errors.isEmpty ? error : WorkflowError.undoFailed(cause: "\(error)", errors: errors))
        }
    }

    /// Returns the way in which an error of the runner itself ends the run.
    private static func stop(after error: any Error, in subject: String) -> Replay.Stop {
        let known = error as? LockstepError
        if known?.code == .noSuchActor { return .suspended }
        if Task.isCancelled || isUnanswered(error) { return .failed(error) }
        return .paused(reason: "\(subject) of the workflow cannot be read or recorded: \(error)")
    }

    /// The scope in which the results of steps are decoded.
    var scope: ReferenceScope { journal.shards.referenceScope }

    func addUndo(_ undo: @escaping @Sendable () async throws -> Void) {
        undoing.withLock { $0.append(Undo(run: undo)) }
    }

    /// Returns false if the journal continues here with a step of an earlier release. Otherwise the journal gets a marker.
    func isPatched(_ name: String) async throws -> Bool {
        if let answer = replay.withLock({ $0.patches[name] }) { return answer }
        let marker = StepID(patch: name)
        let isPatched = replay.withLock { $0.expected == nil || $0.expected?.name == marker.name }
        if isPatched { _ = try await step(marker, isMarker: true) { _ in .end(.result([])) } }
        replay.withLock { $0.patches[name] = isPatched }
        return isPatched
    }

    // MARK: - Steps

    /// Returns the outcome of the next step.
    ///
    /// - Parameter act: Does this member's part of a step that has no outcome yet, and returns the request for the journal.
    func step(_ step: StepID, isMarker: Bool = false, _ act: (Attempt) async throws -> StepAction) async throws
        -> EncodedOutcome
    {
        // The work of a step and the calls of the journal are not steps.
        guard CallInterception.current as? WorkflowRunner === self else {
            let reason =
                "The step \(step) was begun inside `perform`, or outside the task of its workflow. Await it in the workflow's own code."
            replay.withLock { $0.halt(.paused(reason: reason)) }
            throw LockstepError(.invalid, reason)
        }
        return try await CallInterception.run(with: nil) {
            switch replay.withLock({ $0.begin(step, isMarker: isMarker) }) {
            case .recorded(let outcome):
                return outcome
            case .refused(let error):
                if replay.withLock(\.refusals) > Self.refusalsMax { await abandonCode(ignoring: error) }
                throw error
            case .new(let step, let index, let failures):
                do {
                    try Task.checkCancellation()
                    // A first attempt leaves no record, so a release may put steps before it. Its key must not depend on its index.
                    let kind = String(Array(step.description.utf8).digest, radix: 16)
                    let key = "\(nonce)/\(kind)/\(replay.withLock { $0.occurrences(of: step) })"
                    let action = try await act(Attempt(number: failures + 1, key: key))
                    // A journal that waits for a retry would not take this runner's reason for a pause.
                    if case .retry = action, replay.withLock({ $0.stop != nil }) { throw CancellationError() }
                    if let record = try await record(of: step, at: index, after: action),
                        replay.withLock({ $0.end(with: record) })
                    {
                        return record.outcome
                    }
                    replay.withLock { $0.end(because: .suspended) }
                } catch {
                    replay.withLock { $0.end(because: Self.stop(after: error, in: "Step \(index + 1), \(step),")) }
                }
                throw CancellationError()
            }
        }
    }

    /// Returns the result of the step that has just ended, or throws its error.
    func value<Value: Decodable>(of outcome: EncodedOutcome) throws -> Value {
        try value(of: outcome) { try NoResult() as? Value ?? WireReader.value(in: $0) }
    }

    func value<Value>(of outcome: EncodedOutcome, decode: ([UInt8]) throws -> Value) throws -> Value {
        let bytes = try scope.run { try outcome.value }
        do {
            return try scope.run { try decode(bytes) }
        } catch {
            replay.withLock { replay in
                let step = replay.previous.map { ", \($0)," } ?? ""
                replay.halt(
                    .paused(
                        reason: "The result of step \(replay.position)\(step) cannot be read as \(Value.self): \(error)"
                    ))
            }
            throw CancellationError()
        }
    }

    /// Sends a request to the journal, and returns the step's record; nil if the run has to end first.
    private func record(of step: StepID, at index: Int, after action: StepAction) async throws -> StepRecord? {
        // An attempt that a view change has cancelled has not failed.
        try Task.checkCancellation()
        switch try await journal.advance(step, at: index, by: effect, action) {
        case .ended(let record):
            return record
        case .stop:
            return nil
        case .calling(let cursor):
            let published = try await LockstepWorkflows.value(within: Self.callWait) { [journal] () -> StepRecord? in
                var changes = try await journal.changes(after: cursor).makeAsyncIterator()
                guard case .change(.stepEnded(index, let record), _)? = try await changes.next() else { return nil }
                return record
            }
            if case let record?? = published { return record }
            return try await record(of: step, at: index, after: .suspend)
        }
    }

    /// Pauses a workflow whose code would otherwise keep a processor busy for ever, and never returns to that code.
    private func abandonCode(ignoring error: any Error) async {
        let reason =
            "The code continues in a loop although its steps throw \(type(of: error)). Let the errors of steps pass, and then resume the workflow."
        // If the journal is out of reach, the effect runs again in the next view, and then comes here again.
        try? await journal.pause(because: reason, by: effect, isStuck: true)
        await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in }
    }
}

extension WorkflowRunner: CallInterceptor {
    func result<Value: Codable & Sendable>(of call: InterceptedCall, ask: @escaping @Sendable () async throws -> Value)
        async throws -> Value
    {
        // The calls of a `ClientAware` actor, such as those for locks, belong to the session of their caller.
        guard let method = call.method, call.scope === scope,
            !(call.type is any ClientAware.Type)
        else { throw refusal }
        guard !call.hasTimeLimit else {
            throw LockstepError(
                .unsupported,
                "The handle of \"\(call.actor)\" has a time limit, and a workflow's call waits until it has run. Leave out `within`, and give the workflow a `timeLimit`."
            )
        }
        let id = StepID("\(method.name) of \"\(call.actor)\"", digest: call.call.arguments.digest)
        let outcome = try await CallInterception.run(with: self) {
            try await step(id) { _ in
                if method.isQuery { return try await .ofAttempt(retrying: Self.isUnanswered, ask) }
                do {
                    let outgoing = OutgoingCall(
                        group: try await call.receiver(), type: call.schema.type, call: call.call)
                    return .call(outgoing, keys: call.keys)
                } catch  where Self.isUnanswered(error) {
                    // The journal then shows the problem, and a cancellation can end the step.
                    return .retry(error: "\(error)")
                }
            }
        }
        return try value(of: outcome)
    }

    private static func isUnanswered(_ error: any Error) -> Bool {
        guard let error = error as? LockstepError else { return false }
        // A member that has restarted may host the workflows before their actors.
        return error.isTransient || error.isMemberOut || error.code == .groupNotHosted
    }

    var refusal: LockstepError {
        LockstepError(
            .unsupported,
            """
            A workflow can record only the awaited updates and present queries of its own node's handles. Put a pipeline, a batch, a wait, a page, a \
            query of the past, a lock, and the call of a client or of a `ClientAware` actor inside `steps.perform`. Replace a handle that was made \
            from a name by the handle that `node.host` returns, and await another workflow with `steps.result`.
            """)
    }
}
