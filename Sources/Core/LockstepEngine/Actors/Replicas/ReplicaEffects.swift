import LockstepFabric
import Logging

/// Runs the effects that a replica's updates have left: it starts them through its driver, and applies their messages in the group's
/// order.
final class ReplicaEffects<Actor: ReplicatedActor>: EffectRunner {
    private let driver: EffectDriver
    private let instance: ActorInstance<Actor>
    private let canary: ReplicaCanary<Actor>
    private let queue: SendQueue
    private let metrics: GroupMetrics
    private let logger: Logger

    @inline(__always)
    private var system: LockstepSystem { instance.system }

    init(
        _ driver: EffectDriver, _ instance: ActorInstance<Actor>, _ canary: ReplicaCanary<Actor>, _ queue: SendQueue,
        _ metrics: GroupMetrics, _ logger: Logger
    ) {
        self.driver = driver
        self.instance = instance
        self.canary = canary
        self.queue = queue
        self.metrics = metrics
        self.logger = logger
    }

    /// Runs calls of another group or a timer, or records a completed effect.
    func execute(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ pending: PendingReply?, on actor: isolated Actor
    ) {
        do {
            switch header.kind {
            case .forwarded: executeForwarded(header, payload, try header.origin(of: payload), pending, on: actor)
            case .timer: executeTimer(try header.origin(of: payload), on: actor)
            case .done: noteDone(try header.content(of: payload), on: actor)
            case .call, .report, .askedUpdate, .askedQuery, .answer, .clientCall, .session, .tick, .part, .search,
                .readPart, .descriptor:
                preconditionFailure("a call is no effect")
            }
        } catch {
            pending?.fail(LockstepError.unreadableCall)
        }
    }

    /// Runs the calls of another group that have not run before, and reports the outcomes of all.
    private func executeForwarded(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ origin: ForwardedCalls.Origin,
        _ pending: PendingReply?,
        on actor: isolated Actor
    ) {
        let all = origin.places
        let wantsResults = origin.wantsResults == true
        let last = system.withEffects { $0.forwarded.lastPlace(of: origin) }
        var places = all[...]
        var outcomes = [PlacedOutcome]()
        defer { system.origin = .task }
        CallList.forEach(of: header.method, in: header.arguments(in: payload)) { method, arguments in
            guard let place = places.popFirst(), last.map({ place > $0 }) != false else { return }
            guard method != RuntimeMethod.completion else { return noteCompletion(arguments, on: actor) }
            system.origin = .group(
                ReturnAddress(id: EffectID(group: origin.id.group, place: place), wantsResult: wantsResults))
            let outcome = actor.run(method, arguments)
            if outcome.hasReturned, !wantsResults { return }
            if case .result(let bytes) = outcome, bytes.isEmpty { return }
            outcomes.append(PlacedOutcome(place: place, outcome: outcome))
        }
        metrics.noteCalls(inOneUpdate: all.count)
        let known = system.withEffects { $0.forwarded.note(origin, upTo: all[all.count - 1], outcomes) }
        pending?.succeed(WireWriter.bytes(ofPlain: known))
    }

    /// Runs a timer, unless it has run or was cancelled before.
    private func executeTimer(_ place: EffectID.Place, on actor: isolated Actor) {
        guard let timer = system.withEffects({ $0.timers.take(place) }) else { return }
        let outcome = PendingReply()
        system.origin = .timer
        defer { system.origin = .task }
        timer.call.withUnsafeBytes { payload in
            guard let header = CallHeader(payload) else { return }
            guard header.method != RuntimeMethod.completion else {
                return noteCompletion(header.arguments(in: payload), on: actor)
            }
            var delivery = Delivery(header, payload, pending: outcome)
            delivery.isDueTimer = true
            actor.deliver(&delivery)
        }
        if let work = system.takeAwaitedRoom() {
            system.withEffects { $0.timers.putBack(timer, at: place) }
            return driver.hold(timer: place, untilRoomFor: work)
        }
        guard let failure = outcome.failure, !(failure is Redirection), driver.runsEffects else { return }
        logger.error("a timer's method has thrown", metadata: ["timer": "\(place)", "error": "\(failure)"])
    }

    /// Removes finished work from the outbox, ends its task, and reports the outcomes.
    func noteDone(_ done: DoneEffect, on actor: isolated Actor) {
        guard let (job, places) = system.withEffects({ $0.outbox.remove(done) }) else { return }
        driver.noteDone(job)
        if let reason = done.failure { return note(EncodedOutcome(reason: reason), of: done.place, on: actor) }
        guard case .calls = job else {
            settleWithKeys(.result([]), of: EffectID(group: system.group, place: done.place), on: actor)
            return
        }
        var outcomes = (done.outcomes ?? [])[...]
        let wantsResults = actor is any ResultAware || system.effectOwner != nil
        for place in places where wantsResults || !outcomes.isEmpty {
            outcomes = outcomes.drop { $0.place < place }
            note(outcomes.first?.place == place ? outcomes.removeFirst().outcome : .result([]), of: place, on: actor)
        }
    }

    /// Reports the outcome of a call that a shard had postponed, or of a timer that was skipped.
    func noteCompletion(_ arguments: UnsafeRawBufferPointer, on actor: isolated Actor) {
        // Only the runtime writes these bytes, and the user's result stays encoded inside them.
        if let call: PlacedOutcome = try? WireReader.value(in: arguments) {
            note(call.outcome, of: call.place, on: actor)
        }
    }

    /// Tells the actor the outcome of an effect. The outcome of a postponed call comes later.
    private func note(_ outcome: EncodedOutcome, of place: EffectID.Place, on actor: isolated Actor) {
        let id = EffectID(group: system.group, place: place)
        if case .redirected(let redirection) = outcome {
            guard case .postponed(let ticket) = redirection else { return }
            system.effectOwner?.notePostponed(id, ticket: ticket, in: system)
            return
        }
        if driver.runsEffects, let failure = EffectFailure(id, outcome) {
            // A typed error is an answer that the actor may expect.
            logger.log(
                level: failure.error == nil ? .error : .debug, "an effect has failed",
                metadata: ["effect": "\(failure)"])
        }
        guard !settleWithKeys(outcome, of: id, on: actor), system.skipError == nil else { return }
        if system.effectOwner?.dropsOutcome(of: id) == true { return }
        actor.handle(outcome, of: id)
        system.logLeaveFailure()
    }

    /// Passes an outcome to the keys that own its work, also in a skipped update, because their later calls wait for it. Returns false
    /// if the group owns the work.
    @discardableResult
    private func settleWithKeys(_ outcome: EncodedOutcome, of id: EffectID, on actor: isolated Actor) -> Bool {
        guard let settlement = system.effectOwner?.settlement(of: id, with: outcome) else { return false }
        // The call has no result, and a shard logs its errors itself.
        _ = actor.run(settlement)
        return true
    }

    // MARK: - Driving effects

    func setRunsEffects(_ runsEffects: Bool) {
        system.withEffects { driver.setRunsEffects(runsEffects, of: &$0) }
    }

    func driveEffects() -> Int64? {
        let heldCalls = system.effectOwner?.heldCalls ?? 0
        system.withEffects { effects in
            let calls = effects.outbox.callCount + heldCalls
            guard calls >= Throttle.callsMax || queue.throttle.isClosed else { return }
            queue.throttle.note(calls: calls, progress: effects.outbox.callsDone)
        }
        guard driver.runsEffects, !canary.isHeld else { return nil }
        return system.withEffects { $0.isIdle ? nil : driver.drive(&$0, heldCalls: heldCalls) }
    }

    func stopEffects() { driver.stop() }
}
