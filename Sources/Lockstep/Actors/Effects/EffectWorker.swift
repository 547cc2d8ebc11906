import Logging

/// Runs an outbox entry: retries until it succeeds or fails for good, and reports the outcome in the group's order.
struct EffectWorker: Sendable {
    /// The group that owns the outbox.
    let group: GroupID
    let queue: SendQueue
    let registry: GroupRegistry
    /// The limit of attempts at an external effect; nil for no limit.
    let attemptsMax: Int?
    let logger: Logger
    /// Runs an external effect.
    let perform: @Sendable (_ effect: [UInt8], EffectID) async throws -> Void

    func work(on entry: Outbox.Entry, at place: EffectID.Place) async {
        let id = EffectID(group: group, place: place)
        var attempts = 0
        while !Task.isCancelled {
            do {
                try await attempt(entry, id, after: attempts)
                return await report(DoneEffect(place: place, failure: nil))
            } catch _ where Task.isCancelled {
                // The view has changed. That is no failure of the effect, which begins again.
                return
            } catch let error as ForwardedFailure {
                return await report(DoneEffect(place: place, failure: EffectFailure.reason(of: error)))
            } catch {
                attempts += 1
                if entry.target == nil, attempts == attemptsMax {
                    return await report(DoneEffect(place: place, failure: EffectFailure.reason(of: error)))
                }
                await pause(after: error, attempts, id)
            }
        }
    }

    private func pause(after error: any Error, _ attempts: Int, _ id: EffectID) async {
        guard !Task.isCancelled else { return }
        logger.warning(
            "an effect could not be done, and will be tried again",
            metadata: ["effect": "\(id)", "attempts": "\(attempts)", "error": "\(error)"]
        )
        // From 10 milliseconds to a minute.
        try? await sleep(for: min(.milliseconds(10 << min(attempts - 1, 16)), .seconds(60)))
    }

    private func attempt(_ entry: Outbox.Entry, _ id: EffectID, after failures: Int) async throws {
        guard let target = entry.target else { return try await perform(entry.bytes, id) }
        try await CallRelay.send(entry.bytes, to: target.group, of: target.type, after: failures, from: registry)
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
