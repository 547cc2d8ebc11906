/// The destination of a call that is left for later. Code that ``Replicated(level:)`` generates encodes the call.
public struct Outlet: Sendable {
    private enum Destination {
        case timer(LockstepSystem, due: Timestamp)
        case group(LockstepSystem, Outbox.Target)
    }

    private let destination: Destination

    init(_ system: LockstepSystem, due: Timestamp) { destination = .timer(system, due: due) }

    init<Target: ReplicatedActor>(_ system: LockstepSystem, _ target: GroupReference<Target>) {
        destination = .group(system, Outbox.Target(group: target.group, type: Target.schema.type))
    }

    /// Leaves the call of a method, by its number in ``ActorSchema``.
    ///
    /// - Throws: ``LockstepError/Code/outboxFull`` or ``LockstepError/Code/encodingFailed``; then nothing was left.
    public func leave(
        _ method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) throws -> EffectID {
        var call = CallArguments()
        switch destination {
        case .timer(let system, let due):
            return try system.leave { id, now, effects in
                call.begin(CallHeader(.call, method: method, stamp: now.nanoseconds))
                try call.addAll(arguments)
                try effects.timers.set(Timers.Timer(due: due, call: call.bytes), at: id.place, present: now)
            }
        case .group(let system, let target):
            system.checkIsolated()
            let incarnation = system.member(0).incarnation
            return try system.leave { id, now, effects in
                try call.begin(
                    .forwarded, method, origin: ForwardedCalls.Origin(id: id, incarnation: incarnation),
                    stamp: now.nanoseconds)
                try call.addAll(arguments)
                try effects.outbox.add(Outbox.Entry(target: target, bytes: call.bytes), at: id.place)
            }
        }
    }
}

/// The interface through which an update leaves an actor's updates for later. ``Replicated(level:)`` generates the
/// conforming type.
public protocol DeferredCalls: Sendable {
    /// Creates a value that encodes calls for an outlet.
    init(_ outlet: Outlet)
}

/// A typed reference through which updates call a group. It may be a constant or part of the state.
///
/// ```swift
/// let ledger = GroupReference<Ledger>("ledger")
/// ```
public struct GroupReference<Target: ReplicatedActor>: Sendable, Hashable, Codable, ExpressibleByStringLiteral {
    /// The group's name.
    public let group: GroupID

    /// Refers to a group, which need not exist yet.
    public init(_ group: GroupID) { self.group = group }

    /// Refers to a group, which need not exist yet.
    public init(stringLiteral name: String) { group = GroupID(name) }
}
