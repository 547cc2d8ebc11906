import Logging

/// Runs a job of an outbox: retries until it succeeds or fails for good, and reports the outcome in the group's order.
package struct EffectWorker: Sendable {
    /// The group that owns the outbox.
    package let group: GroupID
    package let queue: SendQueue
    package let registry: GroupRegistry
    /// The limit of attempts at an external effect; nil for no limit.
    package let attemptsMax: Int?
    /// True if the group's actor is ``ResultAware``.
    package var wantsResults = false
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

    func work(on job: Outbox.Job) async {
        do {
            switch job {
            case .effect(let place, let bytes): await report(try await perform(bytes, at: place))
            case .calls(let target, let calls): await report(try await send(calls, to: target))
            }
        } catch {
            // The task was cancelled, because the view has changed. That is no failure of the job, which begins again.
        }
    }

    private func perform(_ effect: [UInt8], at place: EffectID.Place) async throws -> DoneEffect {
        let id = EffectID(group: group, place: place)
        for attempts in 1... {
            try Task.checkCancellation()
            do {
                try await perform(effect, id)
                break
            } catch {
                try Task.checkCancellation()
                guard attempts != attemptsMax else {
                    return DoneEffect(
                        place: place, failure: String(decoding: "\(error)".utf8.prefix(512), as: UTF8.self))
                }
                try await pause(after: error, attempts, id, upTo: .seconds(60))
            }
        }
        return DoneEffect(place: place)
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
                let outcomes = calls.map { PlacedOutcome(place: $0.place, outcome: .init(reason: error.description)) }
                return DoneEffect(place: last, target: target, outcomes: outcomes)
            } catch {
                try Task.checkCancellation()
                attempts += 1
                // Callers wait for the messages between shards, and a new shard is not hosted at the first attempt.
                let id = EffectID(group: group, place: calls[0].place)
                let isOfRuntime = calls[0].isOfRuntime
                try await pause(
                    after: error, attempts, id, upTo: isOfRuntime ? .milliseconds(500) : .seconds(60),
                    isQuiet: isOfRuntime)
            }
        }
    }

    /// Waits before the next attempt: 10 milliseconds at first, and then twice as long each time.
    ///
    /// - Parameter isQuiet: True to log only every 32nd attempt.
    private func pause(
        after error: any Error, _ attempts: Int, _ id: EffectID, upTo longest: Duration, isQuiet: Bool = false
    ) async throws {
        if !isQuiet || attempts.isMultiple(of: 32) {
            logger.warning(
                "an effect could not be done, and will be tried again",
                metadata: ["effect": "\(id)", "attempts": "\(attempts)", "error": "\(error)"])
        }
        try await sleep(for: min(.milliseconds(10 << min(attempts - 1, 16)), longest))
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
