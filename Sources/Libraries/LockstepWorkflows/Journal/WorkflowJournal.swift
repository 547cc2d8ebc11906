import FoundationEssentials
@_spi(Services) import LockstepShards
import Logging

/// The replicated state of one workflow: its input, the outcomes of its steps, and the step for which it waits.
///
/// The workflow's code runs as an effect of this actor, in a ``WorkflowRunner``. The journal obeys only its latest effect, and keeps the first
/// outcome of each step. It leaves the workflow's calls itself, which makes each of them run exactly once.
@Replicated(key: String.self)
distributed actor WorkflowJournal: ResultAware {
    @Wire
    struct Effect: Codable, Sendable {
        /// The ID of the workflow whose code has to run.
        let workflow: String
    }

    @Wire
    enum Change: Codable, Sendable {
        case stepEnded(Int, StepRecord)
        case ended(EncodedOutcome)
        case removed
    }

    /// A part of the journal, for a replay.
    @Wire
    struct Page: Codable, Sendable {
        let nonce: UUID
        /// Empty in all pages but the first.
        let input: [UInt8]
        let records: [StepRecord]
        let isLast: Bool
        let pending: PendingStep?
    }

    @Wire
    struct Start: Codable, Sendable {
        let date: Date
        /// Tells this workflow from a removed workflow with the same ID.
        let nonce: UUID
        let inputDigest: UInt64
    }

    @Wire
    struct SentSignal: Codable, Sendable {
        let name: String
        let value: [UInt8]
    }

    /// Another workflow that waits for this workflow's outcome.
    @Wire
    struct Parent: Codable, Sendable {
        let name: GroupID
        let id: String
        /// The parent's ``Start/nonce``.
        let nonce: UUID
        let step: Int
    }

    /// The most workflows that wait for one workflow.
    private static let parentsMax = 1024
    /// The most signals that wait for their workflow.
    private static let signalsMax = 1024
    /// The time after which a workflow that waits for an upgrade is replayed again.
    private static let upgradeCheckInterval = Duration.seconds(30)
    /// The size after which a page gets no further record.
    private static let pageBytes = 1 << 18

    @Indexed private var phase = WorkflowStatus.Phase.running
    private var beginning: Start?
    private var input: [UInt8] = []
    private var records = ReplicatedArray<StepRecord>()
    /// The number of steps that have ended, which outlives their records.
    private var stepCount = 0
    private var pending: PendingStep?
    private var signals: [SentSignal] = []
    private var parents: [Parent] = []
    /// The effect that may add steps; nil while the workflow waits without a task.
    private var runner: EffectID?
    private var interruption: WorkflowError?
    private var pauseReason: String?
    private var outcome: EncodedOutcome?

    // MARK: - For programs

    @Creates
    distributed func start(_ input: [UInt8], timeLimit: Duration?) throws {
        let digest = input.digest
        if let beginning {
            guard beginning.inputDigest != digest else { return }
            throw LockstepError(
                .invalid, "The workflow \"\(key)\" exists with another input. Give each workflow an ID of its own.")
        }
        beginning = Start(date: context.date, nonce: context.uuid(), inputDigest: digest)
        self.input = input
        if let timeLimit { timer("limit", after: timeLimit).interrupt(with: .timeLimitExceeded) }
        wake()
    }

    distributed func send(_ value: [UInt8], as name: String) throws {
        guard outcome == nil else {
            throw LockstepError(
                .invalid, "The workflow \"\(key)\" has ended, so it receives no signal. Look at its result.")
        }
        if pending?.wait == .signal(name) { return endPendingStep(with: .result(value)) }
        guard signals.count < Self.signalsMax else {
            throw LockstepError(
                .overloaded,
                "The workflow \"\(key)\" has not received \(signals.count) signals, which is the limit. Look at its status."
            )
        }
        signals.append(SentSignal(name: name, value: value))
    }

    distributed func interrupt(with error: WorkflowError) {
        guard outcome == nil, interruption == nil else { return }
        interruption = error
        guard let pending, !pending.id.isUndo else { return }
        switch pending.wait {
        case .call: break
        // A runner is making an attempt, which may succeed.
        case .retry where runner != nil: break
        case .workflow, .time, .signal, .retry: endPendingStep(with: EncodedOutcome(thrown: error))
        }
    }

    distributed func resume() {
        guard phase == .paused else { return }
        phase = .running
        pauseReason = nil
        cancelTimer("upgrade")
        wake()
    }

    distributed func remove() {
        if let runner { cancel(runner) }
        if outcome == nil { publish(.removed) }
        answerParents(
            with: EncodedOutcome(
                thrown: LockstepError(.noSuchActor, "The workflow \"\(key)\" was removed before it ended.")))
        delete()
    }

    @Query distributed func result() -> EncodedOutcome? { outcome }

    @Query distributed func status() -> WorkflowStatus {
        var problem = pauseReason ?? outcome?.problem
        if problem == nil, case .retry(_, let error)? = pending?.wait { problem = error }
        return WorkflowStatus(
            phase: phase, start: begun.date, stepCount: stepCount, step: pending?.id.description, problem: problem,
            unreceivedSignals: signals.map(\.name))
    }

    private var begun: Start {
        guard let beginning else { preconditionFailure("only its start creates a journal") }
        return beginning
    }

    // MARK: - For runners

    /// Returns the records from an index on; nil if the runner must stop.
    @Query distributed func page(from index: Int, for effect: EffectID) -> Page? {
        guard effect == runner else { return nil }
        var bytes = 0
        let page = records.dropFirst(max(index, 0)).prefix { record in
            defer { bytes += record.outcome.byteCount + record.id.name.utf8.count }
            return bytes < Self.pageBytes
        }
        return Page(
            nonce: begun.nonce, input: index == 0 ? input : [], records: Array(page),
            isLast: page.endIndex == records.count, pending: pending)
    }

    /// Begins or ends the step at an index. A request for a step that has begun or ended already changes nothing.
    distributed func advance(_ id: StepID, at index: Int, by effect: EffectID, _ action: StepAction) -> StepProgress {
        guard effect == runner, (0...records.count).contains(index) else { return .stop }
        if index < records.count { return .ended(records[index]) }
        if pending == nil || pending?.id == id && pending?.failures != 0 { take(action, for: id) }
        if index < records.count { return .ended(records[index]) }
        if case .call? = pending?.wait, !action.isSuspension { return .calling(changeCursor) }
        runner = nil
        return .stop
    }

    distributed func finish(with outcome: EncodedOutcome, after count: Int, by effect: EffectID, retention: Duration) {
        guard effect == runner else { return }
        guard count == records.count, pending == nil else {
            // An earlier attempt of the same effect has added a step meanwhile, so the code has to be replayed.
            runner = nil
            return wake()
        }
        phase = outcome.problem == nil ? .succeeded : .failed
        self.outcome = outcome
        runner = nil
        input = []
        records = ReplicatedArray()
        // The status still names the signals that the workflow has not received.
        signals = signals.map { SentSignal(name: $0.name, value: []) }
        cancelTimer("limit")
        timer("retention", after: retention).remove()
        publish(.ended(outcome))
        answerParents(with: outcome)
    }

    /// - Parameter isStuck: True if the runner's code does not end. That runner may have been replaced already.
    distributed func pause(because reason: String, by effect: EffectID, isStuck: Bool) {
        if isStuck { cancel(effect) }
        if effect == runner || isStuck { pause(because: reason) }
    }

    /// Pauses a workflow for a while, because its member's release lacks a patch that the workflow has taken.
    distributed func waitForUpgrade(because reason: String, by effect: EffectID) {
        guard effect == runner else { return }
        pause(because: reason)
        timer("upgrade", after: Self.upgradeCheckInterval).resume()
    }

    distributed func timeHasCome() {
        if case .retry? = pending?.wait { wake() } else { endPendingStep(with: .result([])) }
    }

    func effectSucceeded(_ result: EffectResult) {
        if pending?.wait == .call(result.id) { endPendingStep(with: .result(result.bytes)) }
    }

    func effectFailed(_ failure: EffectFailure) {
        if pending?.wait == .call(failure.id) || pending?.wait == .workflow(failure.id) {
            endPendingStep(with: failure.outcome)
        }
        if failure.id == runner { pause(because: "The workflow's code could not run: \(failure.reason)") }
    }

    // MARK: - For other journals

    distributed func add(_ parent: Parent) throws {
        guard parents.count < Self.parentsMax else {
            throw LockstepError(
                .overloaded,
                "\(parents.count) workflows wait for \"\(key)\", which is the limit. Let that workflow send them signals."
            )
        }
        parents.append(parent)
        if let outcome { answerParents(with: outcome) }
    }

    distributed func childEnded(with outcome: EncodedOutcome, for parent: Parent) {
        // A cancellation may have ended the wait.
        if parent.nonce == begun.nonce, parent.step == records.count { endPendingStep(with: outcome) }
    }

    private func answerParents(with outcome: EncodedOutcome) {
        for parent in parents {
            call(Sharded(named: parent.name)[parent.id]).childEnded(with: outcome, for: parent)
        }
        parents = []
    }

    // MARK: - Steps

    private func take(_ action: StepAction, for id: StepID) {
        if let interruption, !id.isUndo {
            guard case .end = action else { return record(id, EncodedOutcome(thrown: interruption)) }
        }
        switch action {
        case .call(let call, let keys):
            pending = PendingStep(id: id, wait: .call(leave(call, keys: keys)))
        case .start(let name, let workflow, let input, let timeLimit):
            let start = call(Sharded(named: name)[workflow]).start(input, timeLimit: timeLimit)
            pending = PendingStep(id: id, wait: .call(start))
        case .awaitResult(let name, let workflow, let ownName):
            let parent = Parent(name: ownName, id: key, nonce: begun.nonce, step: records.count)
            pending = PendingStep(id: id, wait: .workflow(call(Sharded(named: name)[workflow]).add(parent)))
        case .suspend:
            break
        case .sleep(let duration):
            wait(.time, as: id, for: duration)
        case .sleepUntil(let date):
            wait(.time, as: id, for: Timestamp(date) - context.now)
        case .receive(let name, let timeout):
            guard let place = signals.firstIndex(where: { $0.name == name }) else {
                return wait(.signal(name), as: id, for: timeout)
            }
            record(id, .result(signals.remove(at: place).value))
        case .retry(let error):
            let failures = (pending?.failures ?? 0) + 1
            wait(
                .retry(failures: failures, error: error), as: id,
                for: min(.milliseconds(50 << min(failures, 16)), .seconds(60)))
        case .end(let outcome):
            record(id, outcome)
        }
    }

    private func wait(_ wait: PendingStep.Wait, as id: StepID, for duration: Duration) {
        pending = PendingStep(id: id, wait: wait)
        timer("step", after: duration).timeHasCome()
    }

    private func record(_ id: StepID, _ outcome: EncodedOutcome) {
        if pending != nil { cancelTimer("step") }
        pending = nil
        records.append(StepRecord(id: id, outcome: outcome, interruption: interruption))
        stepCount += 1
    }

    private func endPendingStep(with outcome: EncodedOutcome) {
        guard let id = pending?.id else { return }
        record(id, outcome)
        if runner == nil { wake() } else { publish(.stepEnded(records.count - 1, records[records.count - 1])) }
    }

    /// Lets the workflow's code run, unless it runs already or is paused.
    private func wake() {
        if phase == .running, runner == nil { runner = perform(Effect(workflow: key)) }
    }

    private func pause(because reason: String) {
        guard phase == .running else { return }
        phase = .paused
        pauseReason = reason
        runner = nil
        context.logger.warning("a workflow is paused", metadata: ["workflow": "\(key)", "reason": "\(reason)"])
    }
}

extension ReplicatedActor {
    /// Leaves a call that is encoded already.
    fileprivate func leave(_ call: OutgoingCall, keys: [UInt64]) -> EffectID {
        var outlet = Outlet(actorSystem, call.group, actorType: call.type)
        outlet.keys = keys
        return outlet.leave(call.call.method) { $0.add(encodedBytes: call.call.arguments) }
    }
}

extension [UInt8] {
    /// A hash that is the same in all processes and releases.
    var digest: UInt64 { withUnsafeBytes { StableHash.of($0) } }
}
