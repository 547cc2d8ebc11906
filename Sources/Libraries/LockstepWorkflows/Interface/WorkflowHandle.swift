import LockstepShards

/// One workflow, such as `bookings[id]`. All methods but those that start the workflow throw `noSuchActor` if it does not exist.
public struct WorkflowHandle<Input: Codable & Sendable, Output: Sendable>: Sendable {
    let workflow: Workflow<Input, Output>
    let journal: WorkflowJournal.KeyHandle

    /// Starts the workflow unless it exists. So it is safe to call this method again after an unknown outcome.
    ///
    /// - Parameters:
    ///   - input: The argument of the workflow's code.
    ///   - timeLimit: The time after which the workflow is cancelled with ``WorkflowError/timeLimitExceeded``; nil for no limit.
    /// - Throws: `invalid` if the workflow exists with another input, or the errors of an update.
    public func start(_ input: Input, timeLimit: Duration? = nil) async throws {
        try await journal.start(WireWriter.bytes(of: input), timeLimit: timeLimit)
    }

    /// Starts the workflow unless it exists, and returns its result. See ``start(_:timeLimit:)`` and ``result(within:)``.
    public func run(_ input: Input, timeLimit: Duration? = nil, within timeout: Duration = .seconds(60)) async throws
        -> Output
    {
        try CallInterception.checkAbsence()
        try await start(input, timeLimit: timeLimit)
        return try await result(within: timeout)
    }

    /// Waits until the workflow has ended, and returns its result.
    ///
    /// - Throws: The workflow's error, with its type if that is `Codable` and not private; a ``WorkflowError``; or `timedOut` after `timeout`,
    ///   while the workflow continues.
    public func result(within timeout: Duration = .seconds(60)) async throws -> Output {
        guard let outcome = try await value(within: timeout, of: { try await ofExisting(waitForOutcome) }) else {
            // The status only improves the message.
            let status = try? await journal.within(.seconds(1)).status()
            let state =
                status?.phase == .paused
                ? "is paused. \(status?.problem ?? "")" : "continues. Wait longer, or look at its status."
            throw LockstepError(
                .timedOut, "The workflow \"\(journal.actorKey)\" has not ended within \(timeout), and \(state)")
        }
        return try journal.shards.referenceScope.run { try workflow.decode(outcome.value) }
    }

    private func waitForOutcome() async throws -> EncodedOutcome {
        while true {
            do {
                let (outcome, changes) = try await journal.watch { try await $0.result() }
                if let outcome { return outcome }
                for try await news in changes {
                    if case .change(.ended(let outcome), _) = news { return outcome }
                    guard case .change(.stepEnded, _) = news else { break }
                }
            } catch let error as LockstepError where error.isTransient {
                try await sleep(for: .milliseconds(50))
            }
        }
    }

    /// The present state of the workflow.
    public var status: WorkflowStatus {
        get async throws { try await ofExisting { try await journal.status() } }
    }

    /// Sends a signal. The workflow keeps up to 1,024 signals that it has not received yet, in their order.
    ///
    /// - Throws: `invalid` if the workflow has ended, `overloaded` at that limit, or the errors of an update.
    public func send<Value: Codable>(_ signal: Signal<Value>, _ value: Value) async throws {
        try await ofExisting { try await journal.send(WireWriter.bytes(of: value), as: signal.name) }
    }

    /// Sends a signal without a value, as ``send(_:_:)`` does.
    public func send(_ signal: Signal<Void>) async throws { try await send(Signal<Bool>(signal.name), true) }

    /// Asks the workflow to fail with ``WorkflowError/cancelled``, and to undo its steps. It does nothing to a workflow that has ended.
    ///
    /// A sleep, a wait for a signal and a wait for a retry end at once. A call that has begun runs to its end, and so may one more `perform`.
    public func cancel() async throws { try await ofExisting { try await journal.interrupt(with: .cancelled) } }

    /// Lets a paused workflow continue. It does nothing in any other phase.
    public func resume() async throws { try await ofExisting { try await journal.resume() } }

    /// Forgets the workflow, and frees its ID. **A workflow that has not ended stops without undoing its steps.**
    public func remove() async throws { try await ofExisting { try await journal.remove() } }

    /// Runs a call of the journal, and says in the workflow's terms if there is no journal.
    private func ofExisting<Value>(_ call: () async throws -> Value) async throws -> Value {
        do {
            return try await call()
        } catch let error as LockstepError where error.code == .noSuchActor {
            throw LockstepError(
                .noSuchActor,
                "\"\(workflow.name)\" has no workflow \"\(journal.actorKey)\". Start it first, or check its ID.")
        }
    }
}
