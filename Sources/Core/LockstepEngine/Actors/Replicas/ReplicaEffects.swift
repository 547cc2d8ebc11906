import LockstepFabric
import Logging

/// Runs the effects that a replica's updates have left: it starts them through its driver, and applies their messages in the group's
/// order.
final class ReplicaEffects<Actor: ReplicatedActor>: EffectRunner {
    private let driver: EffectDriver
    private let instance: ActorInstance<Actor>
    private let canary: ReplicaCanary<Actor>
    private let comparison: ReplicaComparison<Actor>
    private let queue: SendQueue
    private let metrics: GroupMetrics
    private let logger: Logger

    @inline(__always)
    private var system: LockstepSystem { instance.system }

    init(
        _ driver: EffectDriver, _ instance: ActorInstance<Actor>, _ canary: ReplicaCanary<Actor>,
        _ comparison: ReplicaComparison<Actor>, _ queue: SendQueue,
        _ metrics: GroupMetrics, _ logger: Logger
    ) {
        self.driver = driver
        self.instance = instance
        self.canary = canary
        self.comparison = comparison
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
                .readPart, .descriptor, .comparison:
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
            guard method != RuntimeMethod.notice else { return receive(notice: arguments, on: actor) }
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
        let now = system.timeOfLastUpdate
        guard let timer = system.withEffects({ $0.timers.fire(place, at: now) }) else { return }
        let outcome = PendingReply()
        system.origin = .timer
        defer { system.origin = .task }
        timer.call.withUnsafeBytes { payload in
            guard let header = CallHeader(payload) else { return }
            guard header.method != RuntimeMethod.notice else {
                return receive(notice: header.arguments(in: payload), on: actor)
            }
            var delivery = Delivery(header, payload, pending: outcome)
            delivery.isDueTimer = true
            actor.deliver(&delivery)
        }
        if let end = system.takeEndOfRefusal() { return postpone(timer, at: place, until: end) }
        if let work = system.takeAwaitedRoom() {
            system.withEffects { $0.timers.putBack(timer, at: place) }
            return driver.hold(timer: place, untilRoomFor: work)
        }
        guard let failure = outcome.failure, !(failure is Redirection), driver.runsEffects else { return }
        let method = timer.call.withUnsafeBytes { CallHeader($0)?.method }.map(Actor.cachedSchema.name(ofMethod:))
        var metadata: Logger.Metadata = ["timer": "\(place)", "error": "\(failure)"]
        metadata["method"] = method.map { "\($0)" }
        logger.error("a timer's method has thrown", metadata: metadata)
    }

    /// Removes finished work from the outbox, ends its task, and reports the outcomes.
    func noteDone(_ done: DoneEffect, on actor: isolated Actor) {
        guard let (job, places) = system.withEffects({ $0.outbox.remove(done) }) else { return }
        driver.noteDone(job)
        if let reason = done.failure { return note(EncodedOutcome(reason: reason), of: done.place, on: actor) }
        guard case .calls(let target) = job else {
            settleWithKeys(.result([]), of: EffectID(group: system.group, place: done.place), on: actor)
            return
        }
        var outcomes = (done.outcomes ?? [])[...]
        let wantsResults = actor is any ResultAware || system.effectOwner != nil
        let hasEarlyOutcomes = system.withEffects { $0.postponed.early.count > 0 }
        for place in places where wantsResults || hasEarlyOutcomes || !outcomes.isEmpty {
            outcomes = outcomes.drop { $0.place < place }
            let outcome = outcomes.first?.place == place ? outcomes.removeFirst().outcome : .result([])
            if hasEarlyOutcomes, system.withEffects({ $0.postponed.early.remove(place) }) != nil { continue }
            if case .redirected(.postponed(let ticket)) = outcome {
                notePostponed(place, PostponedCalls.Receipt(target: target, ticket: ticket))
            } else {
                note(outcome, of: place, on: actor)
            }
        }
        if case .failed(let code, _)? = done.outcomes?.first?.outcome, LockstepError.Code(code) == .groupDeleted {
            failPostponedCalls(on: actor) { $0.receipt.target == target }
        }
    }

    func receive(notice arguments: UnsafeRawBufferPointer, on actor: isolated Actor) {
        // Only the runtime writes these bytes, and the user's result stays encoded inside them.
        switch try? WireReader.value(in: arguments) as RuntimeNotice {
        case .outcome(let call): noteEnd(of: call, on: actor)
        case .inquiriesDue: inquire(on: actor)
        case .inquiry(let sender, let ticket):
            // The sender asks again.
            guard system.skipError == nil, ticket != system.effectOwner?.ticketForGroups(in: system) else { return }
            send(.lost(PostponedCalls.Receipt(target: system.group, ticket: ticket)), to: sender)
        case .lost(let receipt): failPostponedCalls(on: actor) { $0.receipt == receipt }
        case .missedOutcome(let call): note(call.outcome, of: call.place, on: actor)
        case .missedEnd(let session): (actor as? any ClientAware)?.note(ended: session)
        case nil: break
        }
    }

    /// Lets a timer run a handler that a skipped message has not run. The process may have been killed from outside, or have crashed in
    /// another part of that message. If the timer is skipped too, it is dropped, so that a handler that crashes ends no further process.
    ///
    /// - Parameter place: A place that no other timer has.
    func runLater(_ notice: RuntimeNotice, at place: EffectID.Place) {
        let timer = Timers.Timer(notice.call, due: system.timeOfLastUpdate)
        system.withEffects { $0.timers.putBack(timer, at: place) }
    }

    /// Drops the handler that a skipped timer would have run. The keys still learn of the outcome, because their later calls wait for it.
    func drop(notice arguments: UnsafeRawBufferPointer, on actor: isolated Actor) {
        // Only the runtime writes these bytes.
        guard case .missedOutcome(let call)? = try? WireReader.value(in: arguments) as RuntimeNotice else { return }
        let id = EffectID(group: system.group, place: call.place)
        logger.error(
            "the handler of an outcome has crashed the members twice, and is dropped", metadata: ["effect": "\(id)"])
        settleWithKeys(call.outcome, of: id, on: actor)
    }

    /// Tells the actor the outcome of a call or an effect.
    private func note(_ outcome: EncodedOutcome, of place: EffectID.Place, on actor: isolated Actor) {
        let id = EffectID(group: system.group, place: place)
        if driver.runsEffects, let failure = EffectFailure(id, outcome) {
            // A typed error is an answer that the actor may expect.
            logger.log(
                level: failure.error == nil ? .error : .debug, "an effect has failed",
                metadata: ["effect": "\(failure)"])
        }
        guard system.skipError == nil else {
            return runLater(.missedOutcome(PlacedOutcome(place: place, outcome: outcome)), at: place)
        }
        guard !settleWithKeys(outcome, of: id, on: actor), system.effectOwner?.hasActorsByKey != true else { return }
        // A handler that has crashed the members is skipped and logged. A handler that is only refused runs later.
        try? system.runHandler(named: outcome.handlerName, for: []) { actor.handle(outcome, of: id) }
        system.logLeaveFailure()
        guard let end = system.takeEndOfRefusal() else { return }
        let notice = RuntimeNotice.missedOutcome(PlacedOutcome(place: place, outcome: outcome))
        postpone(Timers.Timer(notice.call, due: end), at: place, until: end)
    }

    private func postpone(_ timer: Timers.Timer, at place: EffectID.Place, until end: Timestamp) {
        var timer = timer
        timer.due = end
        let now = system.timeOfLastUpdate
        system.withEffects { effects in
            // A repeating timer has been set again already.
            _ = effects.timers.take(place)
            effects.timers.setAgain(timer, at: place, present: now)
        }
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

    // MARK: - Calls that a shard has postponed

    private func notePostponed(_ place: EffectID.Place, _ receipt: PostponedCalls.Receipt) {
        let call = PostponedCalls.Call(receipt: receipt, history: system.presentCursor.history)
        system.withEffects { $0.postponed.calls.add(call, at: place) }
        planInquiries()
    }

    /// Reports the outcome of a postponed call, unless that call has failed as lost.
    private func noteEnd(of call: PlacedOutcome, on actor: isolated Actor) {
        let isAwaited = system.withEffects { effects in
            if effects.postponed.calls.remove(call.place) != nil { return true }
            guard effects.outbox.isSending(callAt: call.place), effects.postponed.early[call.place] == nil else {
                return false
            }
            effects.postponed.early.add(true, at: call.place)
            return true
        }
        planInquiries()
        if isAwaited { note(call.outcome, of: call.place, on: actor) }
    }

    private func inquire(on actor: isolated Actor) {
        let history = system.presentCursor.history
        failPostponedCalls(on: actor) { $0.history != history }
        for receipt in system.withEffects({ $0.postponed.receipts }) {
            send(.inquiry(sender: system.group, ticket: receipt.ticket), to: receipt.target)
        }
    }

    private func failPostponedCalls(on actor: isolated Actor, where isLost: (PostponedCalls.Call) -> Bool) {
        let places = system.withEffects { $0.postponed.removeAll(where: isLost) }
        planInquiries()
        let error = LockstepError(
            .outcomeUnknown,
            "The receiver has accepted the call, and then it or the sender was restored, repaired, deleted or begun anew. Check the receiver's state before you repeat the call."
        )
        for place in places { note(EncodedOutcome(.failure(error)), of: place, on: actor) }
    }

    /// Keeps one repeating timer for the inquiries as long as some call is postponed.
    private func planInquiries() {
        let now = system.timeOfLastUpdate
        let place = PostponedCalls.timerPlace
        system.withEffects { effects in
            guard effects.postponed.calls.count > 0 else { return _ = effects.timers.take(place) }
            guard !effects.timers.contains(place) else { return }
            let plan = TimerPlan(every: PostponedCalls.inquiryInterval, from: now)
            effects.timers.setAgain(
                Timers.Timer(RuntimeNotice.inquiriesDue.call, due: plan.due, period: plan.period), at: place,
                present: now)
        }
    }

    private func send(_ notice: RuntimeNotice, to group: GroupID) {
        do {
            try system.leave(notice.call, toRuntimeOf: group)
        } catch {
            preconditionFailure("the outbox must have room for a notice: \(error)")
        }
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
        if !driver.runsEffects { system.withEffects { _ = $0.outbox.takeWithdrawn() } }
        guard driver.runsEffects, !canary.isHeld else { return nil }
        return system.withEffects {
            $0.isIdle ? nil : driver.drive(&$0, heldCalls: heldCalls, upTo: comparison.shownVersion ?? .max)
        }
    }

    func stopEffects() { driver.stop() }
}
