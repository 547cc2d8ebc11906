/// The destination of a call that is left for later. Code that ``Replicated(level:)`` generates encodes the call.
public struct Outlet: Sendable {
    private enum Destination {
        case timer(LockstepSystem, due: Timestamp)
        case group(LockstepSystem, Outbox.Target, isOfRuntime: Bool)
    }

    private let destination: Destination

    package init(_ system: LockstepSystem, due: Timestamp) { destination = .timer(system, due: due) }

    package init<Target: ReplicatedActor>(_ system: LockstepSystem, _ type: Target.Type, _ group: GroupID) {
        // The name of the type in the schema, without the work of making the schema.
        self.init(system, group, actorType: _typeName(Target.self, qualified: false))
    }

    init(_ system: LockstepSystem, _ group: GroupID, actorType: String) {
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
        case .timer(let system, _), .group(let system, _, _): system.noteLeaveFailure(error)
        }
    }

    private func add(_ method: UInt32, _ arguments: (inout CallArguments) throws -> Void) throws -> EffectID {
        switch destination {
        case .timer(let system, let due):
            try system.checkRoom(for: .timers)
            return try system.leave { id, now, effects in
                var call = CallArguments()
                call.begin(CallHeader(.call, method: method, stamp: now.nanoseconds))
                try call.addAll(arguments)
                effects.timers.set(Timers.Timer(due: due, call: call.bytes), at: id.place, present: now)
            }
        case .group(let system, let target, let isOfRuntime):
            if !isOfRuntime { try system.checkRoom(for: .calls) }
            return try system.leave(EncodedCall(method, arguments), to: target, isOfRuntime: isOfRuntime)
        }
    }
}

extension LockstepSystem {
    /// Lets an update leave a call of another group.
    @discardableResult
    fileprivate func leave(_ call: EncodedCall, to target: Outbox.Target, isOfRuntime: Bool) throws -> EffectID {
        checkIsolated()
        let incarnation = member(0).incarnation
        return try leave { id, now, effects in
            let call = Outbox.Call(
                place: id.place, incarnation: incarnation, time: now.nanoseconds, type: target.type,
                isOfRuntime: isOfRuntime, call: call)
            effects.outbox.add(call, to: target.group)
        }
    }

    // MARK: - For shards

    /// Lets an update leave a call of Lockstep's own: see ``Outbox/Call/isOfRuntime``.
    package func leave(_ call: EncodedCall, toRuntimeOf group: GroupID) throws {
        try leave(call, to: Outbox.Target(group: group, type: nil), isOfRuntime: true)
    }

    /// Sends the outcome of a postponed call to the group that has made it, unless that group has no use for it.
    package func complete(_ address: ReturnAddress, with outcome: EncodedOutcome) throws {
        if outcome.hasReturned, !address.wantsResult { return }
        let completion = PlacedOutcome(place: address.id.place, outcome: outcome)
        try leave(EncodedCall(RuntimeMethod.completion) { try $0.add(completion) }, toRuntimeOf: address.id.group)
    }
}

/// The interface through which an update leaves an actor's updates for later. ``Replicated(level:)`` generates the
/// conforming type.
public protocol DeferredCalls: Sendable {
    /// Creates a value that encodes calls for an outlet.
    init(_ outlet: Outlet)
}
