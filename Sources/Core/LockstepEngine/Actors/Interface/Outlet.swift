/// The destination of a call that is left for later. Code that ``Replicated(level:)`` generates encodes the call.
@_documentation(visibility: internal)
public struct Outlet: Sendable {
    private enum Destination {
        case timer(LockstepSystem, TimerPlan)
        case group(LockstepSystem, Outbox.Target, isOfRuntime: Bool)
        case refused(LockstepSystem, LockstepError)
    }

    private let destination: Destination
    /// The positions of the keys that the called method names, in the order of its parameters.
    package var keys: [UInt64] = []
    /// The key of the called actor, which comes before the arguments; nil for a timer and for an actor without a key.
    package private(set) var actorKey: ActorID.Key?
    /// True while the call is for the shards of an actor, and has not got its ``keys``.
    package var needsKeys = false

    package init(_ system: LockstepSystem, _ plan: TimerPlan) { destination = .timer(system, plan) }

    /// Creates an outlet for the actor that a handle names.
    ///
    /// - Parameter inShards: True if the actor has shards. The calls then go to the first shard, which always exists and passes them on.
    package init(
        _ system: LockstepSystem, to id: ActorID, of type: (some ReplicatedActor).Type, inShards: Bool
    ) {
        do throws(LockstepError) {
            try id.checkKey()
            // The name of the type in the schema, without the work of making the schema.
            let target = Outbox.Target(
                group: inShards ? GroupID("\(id.group)/0") : id.group, type: _typeName(type, qualified: false))
            destination = .group(system, target, isOfRuntime: false)
        } catch {
            destination = .refused(system, error)
        }
        actorKey = id.key
        needsKeys = inShards
    }

    package init(_ system: LockstepSystem, _ group: GroupID, actorType: String?) {
        destination = .group(system, Outbox.Target(group: group, type: actorType), isOfRuntime: false)
    }

    /// Creates an outlet for Lockstep's own calls: see ``Outbox/Call/isOfRuntime``.
    package init(_ system: LockstepSystem, toRuntimeOf group: GroupID) {
        destination = .group(system, Outbox.Target(group: group, type: nil), isOfRuntime: true)
    }

    /// Leaves the call of a method, by its number in ``ActorSchema``.
    ///
    /// If the call cannot be left, the running update fails when its method returns.
    public func leave(_ method: UInt32, _ arguments: (inout CallArguments) throws -> Void) -> EffectID {
        do {
            return try add(method, arguments)
        } catch {
            return fail(error)
        }
    }

    /// Lets the running update fail when its method returns, because a call cannot be left.
    package func fail(_ error: any Error) -> EffectID {
        switch destination {
        case .timer(let system, _), .group(let system, _, _), .refused(let system, _): system.noteLeaveFailure(error)
        }
    }

    private func add(_ method: UInt32, _ arguments: (inout CallArguments) throws -> Void) throws -> EffectID {
        guard !needsKeys else {
            throw LockstepError(
                .unsupported, "An update can call only the keyed methods of shards. Name a key with `@Keyed`.")
        }
        switch destination {
        case .refused(_, let error): throw error
        case .timer(let system, let plan):
            try system.checkRoom(for: .timers)
            let call = try EncodedCall(method, arguments)
            let id =
                try system.effectOwner?.take(.timer(call, plan, keys: keys), in: system)
                ?? system.setTimer(call, due: plan.due, period: plan.period, name: plan.name)
            return system.noteForComparison(
                request: "timer \(plan.due) \(plan.period ?? 0) \(keys) \(plan.name ?? "")", id)
        case .group(let system, let target, isOfRuntime: true):
            return try system.leave(EncodedCall(method, arguments), to: target, isOfRuntime: true)
        case .group(let system, let target, isOfRuntime: false):
            try system.checkRoom(for: .calls)
            let call = OutgoingCall(group: target.group, type: target.type, call: try EncodedCall(method, arguments))
            let id =
                try system.effectOwner?.take(.call(call, keys: keys), in: system)
                ?? system.leave(call.call, to: target, isOfRuntime: false)
            return system.noteForComparison(request: "call \(target.group) \(keys)", id)
        }
    }
}

extension LockstepSystem {
    /// Lets an update leave a call of another group.
    @discardableResult
    fileprivate func leave(_ call: EncodedCall, to target: Outbox.Target, isOfRuntime: Bool, isOfKeys: Bool? = nil)
        throws -> EffectID
    {
        checkIsolated()
        let incarnation = member(0).incarnation
        ifUndone { $0.outbox.removeLastCall(to: target.group) }
        return try leave { id, now, effects in
            let call = Outbox.Call(
                place: id.place, incarnation: incarnation, time: now.nanoseconds, type: target.type,
                isOfRuntime: isOfRuntime, call: call, isOfKeys: isOfKeys)
            effects.outbox.add(call, to: target.group)
        }
    }

    /// Lets an update set a timer of the group.
    ///
    /// - Parameters:
    ///   - period: The nanoseconds between two runs; nil for a timer that runs once.
    ///   - name: The name of the timer that is replaced; nil to replace none.
    package func setTimer(_ call: EncodedCall, due: Timestamp, period: Int64? = nil, name: String? = nil) throws
        -> EffectID
    {
        if let name { cancelTimer(ofGroup: name) }
        let id = try leave { id, now, effects in
            effects.timers.set(Timers.Timer(call, due: due, period: period, name: name), at: id.place, present: now)
        }
        ifUndone { _ = $0.timers.take(id.place) }
        return id
    }

    /// Puts an external effect into the outbox, under an identifier that the running update has reserved.
    package func add(_ effect: PendingEffect, as id: EffectID) {
        withEffects { $0.outbox.add(effect, at: id.place) }
        ifUndone { _ = $0.outbox.withdraw(effectAt: id.place) }
    }

    /// Returns true if the outbox has an external effect.
    package func hasEffect(_ id: EffectID) -> Bool {
        id.group == group && withEffects { $0.outbox.hasEffect(at: id.place) }
    }

    /// Lets a held effect be performed.
    package func release(effect id: EffectID) { withEffects { $0.outbox.release(effectAt: id.place) } }

    // MARK: - For shards

    /// Puts a call of an ``EffectOwner`` into the outbox, and returns its identifier there.
    package func add(callOfKeys call: OutgoingCall) throws -> EffectID {
        try leave(call.call, to: Outbox.Target(group: call.group, type: call.type), isOfRuntime: false, isOfKeys: true)
    }

    /// Lets an update leave a call of Lockstep's own: see ``Outbox/Call/isOfRuntime``.
    package func leave(_ call: EncodedCall, toRuntimeOf group: GroupID) throws {
        try leave(call, to: Outbox.Target(group: group, type: nil), isOfRuntime: true)
    }

    /// Sends the outcome of a postponed call to the group that has made it.
    package func complete(_ address: ReturnAddress, with outcome: EncodedOutcome) throws {
        let outcome = outcome.hasReturned && !address.wantsResult ? .result([]) : outcome
        try leave(
            RuntimeNotice.outcome(PlacedOutcome(place: address.id.place, outcome: outcome)).call,
            toRuntimeOf: address.id.group)
    }
}

/// The interface through which an update leaves an actor's updates for later. ``Replicated(level:)`` generates the
/// conforming type.
@_documentation(visibility: internal)
public protocol DeferredCalls: Sendable {
    /// Creates a value that encodes calls for an outlet.
    init(_ outlet: Outlet)
}
