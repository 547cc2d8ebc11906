import Logging

/// Runs the jobs of an outbox, and reports their outcomes in the group's order.
package struct EffectWorker: Sendable {
    /// The group that owns the outbox.
    package let group: GroupID
    package let queue: SendQueue
    package let registry: GroupRegistry
    /// The limit of attempts at an external effect; nil for no limit.
    package let attemptsMax: Int?
    /// See ``GroupOptions/effectConcurrency``.
    package var concurrency = GroupOptions().effectConcurrency
    /// True if the group's actor is ``ResultAware``.
    package var wantsResults = false
    /// See ``GroupOptions/failsCrashedEffects``.
    package var failsCrashedEffects = false
    /// Nil on a node without a data directory.
    package var crashes: EffectCrashes?
    package let logger: Logger
    /// Runs an external effect.
    let perform: @Sendable (_ effect: [UInt8], EffectID) async throws -> Void

    package init(
        group: GroupID, queue: SendQueue, registry: GroupRegistry, attemptsMax: Int?, wantsResults: Bool = false,
        logger: Logger, perform: @escaping @Sendable (_ effect: [UInt8], EffectID) async throws -> Void
    ) {
        self.group = group
        self.queue = queue
        self.registry = registry
        self.attemptsMax = attemptsMax
        self.wantsResults = wantsResults
        self.logger = logger
        self.perform = perform
    }

    /// Sends calls until they have run or have failed for good.
    func run(_ calls: [Outbox.Call], to target: GroupID) async {
        do {
            await report(try await send(calls, to: target))
        } catch {
            // The task was cancelled, because the view has changed. That is no failure of the job, which begins again.
        }
    }

    /// Makes one attempt at an external effect. Returns its error if the effect needs another attempt.
    func run(_ attempt: EffectSchedule.Attempt) async -> (any Error)? {
        do {
            try Task.checkCancellation()
            let body = { @Sendable in try await perform(attempt.effect, EffectID(group: group, place: attempt.place)) }
            if let crashes { try await crashes.watch(attempt, body) } else { try await body() }
            await report(DoneEffect(place: attempt.place))
        } catch {
            guard !Task.isCancelled else { return nil }
            let hasCrashed = (error as? LockstepError)?.code == .replicaCrashed
            guard attempt.number == attemptsMax || hasCrashed && failsCrashedEffects else { return error }
            let failure = String(decoding: "\(error)".utf8.prefix(512), as: UTF8.self)
            await report(DoneEffect(place: attempt.place, failure: failure))
        }
        return nil
    }

    /// Sends the first calls for a target, and returns the report on at least one of them.
    private func send(_ calls: [Outbox.Call], to target: GroupID) async throws -> DoneEffect {
        var calls = calls
        var attempts = 0
        while true {
            try Task.checkCancellation()
            let last = calls[calls.count - 1].place
            do {
                let message = try CallArguments.ofForwarded(calls, from: group, wantsResults: wantsResults)
                let answer = try await CallRelay.send(
                    message, to: target, of: calls[0].type, after: attempts, from: registry)
                return DoneEffect(
                    place: last, target: target, outcomes: try WireReader.value(in: answer) as [PlacedOutcome])
            } catch let error as ForwardedFailure where calls.count > 1 && !error.isDeleted {
                // The target has refused the batch, perhaps for one of its calls.
                calls = [calls[0]]
            } catch let error as ForwardedFailure where error.isDeleted || !calls[0].isOfRuntime {
                let outcome = EncodedOutcome(reason: error.cause.message, code: error.cause.code)
                let outcomes = calls.map { PlacedOutcome(place: $0.place, outcome: outcome) }
                return DoneEffect(place: last, target: target, outcomes: outcomes)
            } catch {
                try Task.checkCancellation()
                attempts += 1
                // Callers wait for the messages between shards, and a new shard is not hosted at the first attempt.
                let isOfRuntime = calls[0].isOfRuntime
                if !isOfRuntime || attempts.isMultiple(of: 32) { warn(of: error, attempts, at: calls[0].place) }
                let backoff = Self.backoff(after: attempts)
                try await sleep(for: isOfRuntime ? min(backoff, .milliseconds(500)) : backoff)
            }
        }
    }

    /// Returns the pause before the next attempt: 10 milliseconds at first, and then twice as long each time, up to a minute.
    static func backoff(after attempts: Int) -> Duration {
        min(.milliseconds(10 << min(attempts - 1, 16)), .seconds(60))
    }

    /// Logs an attempt that has failed and will be repeated.
    func warn(of error: any Error, _ attempts: Int, at place: EffectID.Place) {
        let id = EffectID(group: group, place: place)
        logger.warning(
            "an effect could not be done, and will be tried again",
            metadata: ["effect": "\(id)", "attempts": "\(attempts)", "error": "\(error)"])
    }

    private func report(_ done: DoneEffect) async {
        do {
            let message = try CallArguments.ofDone(done, stamp: registry.pollers.clock.nanoseconds)
            try await queue.send(message, for: .none)
        } catch {
            // The group has ended here, or another member has taken over: the effect runs again, and its ID identifies
            // the repeat.
            logger.debug("an effect's completion was not reported", metadata: ["error": "\(error)"])
        }
    }
}
