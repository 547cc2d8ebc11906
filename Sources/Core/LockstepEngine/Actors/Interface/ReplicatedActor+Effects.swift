import Distributed
import FoundationEssentials

// An update cannot call out: it would do so on every replica, and wait. It records an effect in the state of its group,
// and one member runs it.

extension ReplicatedActor {
    /// Leaves a call of this actor for later, as an update in the group's order. Only an update may set a timer.
    ///
    /// ```swift
    /// timer("expiry", after: .seconds(1800)).expire()
    /// ```
    ///
    /// - Parameters:
    ///   - name: The timer replaces the actor's pending timer of that name. A timer without a name replaces no timer, and cannot be cancelled.
    ///   - delay: The time after this update's ``UpdateContext/now`` at which the timer is due. The call runs once, soon after that.
    public func timer(_ name: String? = nil, after delay: Duration) -> Deferred {
        Deferred(Outlet(actorSystem, TimerPlan(due: actorSystem.context.now + max(delay, .zero), name: name)))
    }

    /// Sets a timer for a date, as ``timer(_:after:)`` does for a delay. A date in the past is due at once.
    public func timer(_ name: String? = nil, at date: Date) -> Deferred {
        timer(name, after: Timestamp(date) - actorSystem.context.now)
    }

    /// Sets a timer that runs after each interval, in place of the actor's pending timer of that name.
    ///
    /// ```swift
    /// timer("renewal", every: .seconds(86_400)).renew()
    /// ```
    ///
    /// The timer continues if its method throws. Runs that were missed during an outage are not made up for. An interval of less than
    /// a millisecond counts as one millisecond.
    public func timer(_ name: String, every interval: Duration) -> Deferred {
        Deferred(Outlet(actorSystem, TimerPlan(every: interval, from: actorSystem.context.now, name: name)))
    }

    /// Cancels the timer with a name; returns false if this actor has no such timer.
    @discardableResult
    public func cancelTimer(_ name: String) -> Bool { actorSystem.cancelTimer(name) }

    /// Cancels an external effect; returns false if it has ended, or if `id` is that of a call or a timer.
    ///
    /// An attempt at the effect that is in progress is cancelled as a task, and may still reach its receiver. No handler runs for a
    /// cancelled effect. In a sharded actor, the result is true for any effect that another shard performs.
    @discardableResult
    public func cancel(_ id: EffectID) -> Bool { actorSystem.cancel(id) }

    /// Leaves a call of another actor. The call runs once, after the calls that this actor has left for the same receiver.
    ///
    /// ```swift
    /// call(ledger).post(amount)
    /// call(accounts[payee]).deposit(amount)
    /// ```
    ///
    /// The result is not awaited. If the call throws there, ``effectFailed(_:)`` is called here. To use
    /// the result, write a workflow. Only an update may leave a call. Inside an actor, a handle is only a name and a key, so the call has no time limit.
    public func call<Target: ActorHandle>(_ target: Target) -> Target.Replica.Deferred {
        let id = target.actorID
        return Target.Replica.Deferred(
            Outlet(
                actorSystem, to: id, of: Target.Replica.self, inShards: id.key != nil
            ))
    }

    /// Schedules an external effect. One member passes it to the closure given to `host`, and retries while the closure
    /// throws.
    ///
    /// The effect may run more than once; use its ID to detect repeats. Only an update may schedule an effect.
    ///
    /// - Parameters:
    ///   - effect: The work to do.
    ///   - inOrder: True if the effect begins only when the earlier such effects of this actor have ended. In a sharded actor,
    ///     each key has an order of its own.
    @discardableResult
    public func perform(_ effect: Effect, inOrder: Bool = false) -> EffectID {
        do {
            try actorSystem.checkRoom(for: .effects)
            var encoded = CallArguments()
            try encoded.addAll { try $0.add(effect) }
            let bytes = encoded.bytes
            let owned = try actorSystem.effectOwner?.take(.effect(bytes, isOrdered: inOrder), in: actorSystem)
            let id = owned ?? actorSystem.reserveEffectID()
            if owned == nil { actorSystem.add(PendingEffect(bytes, turn: inOrder ? .inOrder : .now), as: id) }
            return actorSystem.noteForComparison(request: inOrder ? "ordered effect" : "effect", id)
        } catch {
            return actorSystem.noteLeaveFailure(error)
        }
    }

    /// Requests one timer, call or effect, for a method that handles a full outbox itself.
    ///
    /// ```swift
    /// do { try checkingLimits { perform(.mail(to: user)) } } catch { unsentCount += 1 }
    /// ```
    ///
    /// A request inside this closure does not cause the method to be refused before it runs.
    ///
    /// - Throws: ``LockstepError/Code/outboxFull`` or ``LockstepError/Code/encodingFailed``; then nothing was left.
    @discardableResult
    public func checkingLimits(_ request: () -> EffectID) throws -> EffectID { try actorSystem.checkingLimits(request) }

    /// Does nothing: the failure is logged.
    public func effectFailed(_ failure: EffectFailure) {}
}

extension ReplicatedActor {
    /// Runs the handler for the outcome of a call or an effect.
    package func handle(_ outcome: EncodedOutcome, of id: EffectID) {
        if case .result(let bytes) = outcome { (self as? any ResultAware)?.note(EffectResult(id: id, bytes: bytes)) }
        if let failure = EffectFailure(id, outcome) { effectFailed(failure) }
    }

    /// Runs a call within the running update or query.
    package func run(_ call: EncodedCall) -> EncodedOutcome {
        call.arguments.withUnsafeBytes { run(call.method, $0) }
    }

    func run(_ method: UInt32, _ arguments: UnsafeRawBufferPointer) -> EncodedOutcome {
        var delivery = Delivery(encoding: method, arguments)
        deliver(&delivery)
        return EncodedOutcome(ofDeferred: delivery.answer ?? .success([]))
    }
}
