/// The part of a shard that takes over the work of keyed methods, so that the work belongs to their keys instead of the group.
package protocol EffectOwner: AnyObject {
    /// Takes over work of the running update, and returns its identifier; nil if the work belongs to the group.
    func take(_ work: WorkRequest, in system: LockstepSystem) throws -> EffectID?

    /// Takes over a published change; returns false if the change belongs to the group.
    func take(change: any Codable & Sendable, for clients: Set<SessionKey>?) -> Bool

    /// The number of calls that wait outside the outbox, and count against its limit.
    var heldCalls: Int { get }

    /// True if each key has an actor of its own. No code of such an actor can run without a key, and a failure undoes that code.
    var hasActorsByKey: Bool { get }

    /// The position of the key whose actor is running; nil if there is no such actor.
    var runningKey: UInt64? { get }

    /// Returns the error of the running method's first refused step, and forgets that error.
    func takeFailure() -> (any Error)?

    /// Drops the work of the running method.
    func dropStagedWork()

    /// Cancels a timer or an effect of a key, and returns whether it was pending; nil if the work belongs to the group.
    func cancel(_ id: EffectID, in system: LockstepSystem) -> Bool?

    /// Returns the ticket for the calls of other groups that this shard postpones. It changes whenever such calls may have been lost.
    func ticketForGroups(in system: LockstepSystem) -> Int64

    /// Returns the call that brings an outcome to the keys of a call or an effect; nil if that work belongs to the group.
    func settlement(of id: EffectID, with outcome: EncodedOutcome) -> EncodedCall?
}

/// Work that an update leaves for later. `keys` has the positions of the keys that the called method names.
package enum WorkRequest {
    case timer(EncodedCall, TimerPlan, keys: [UInt64])
    case call(OutgoingCall, keys: [UInt64])
    case effect([UInt8], isOrdered: Bool)
}

/// The times at which a timer runs, and its name.
package struct TimerPlan: Sendable {
    /// The shortest period, so that a timer leaves its group time for other updates.
    private static let periodMin = Duration.milliseconds(1)

    package let due: Timestamp
    /// The nanoseconds between two runs; nil for a timer that runs once.
    package let period: Int64?
    /// The name of the timer among those of its key; nil for a timer without a name.
    package let name: String?

    package init(due: Timestamp, name: String? = nil) {
        self.due = due
        period = nil
        self.name = name
    }

    package init(every interval: Duration, from start: Timestamp, name: String? = nil) {
        let interval = max(interval, Self.periodMin)
        due = start + interval
        period = interval.nanoseconds
        self.name = name
    }

    /// Returns the next due time of a repeating timer that runs at `now`. Missed runs are not made up for.
    package static func due(after due: Timestamp, period: Int64, at now: Timestamp) -> Timestamp {
        let next = due + .nanoseconds(period)
        return next > now ? next : now + .nanoseconds(period)
    }
}

/// A call of another group that is not in the outbox yet.
@Wire
package struct OutgoingCall: Codable, Sendable {
    package let group: GroupID
    /// The target's actor, as its schema spells it; nil for any actor.
    package let type: String?
    package let call: EncodedCall

    package init(group: GroupID, type: String?, call: EncodedCall) {
        self.group = group
        self.type = type
        self.call = call
    }
}
