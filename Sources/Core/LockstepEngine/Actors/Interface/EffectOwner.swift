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

    /// Cancels the timer with a name that belongs to the running keys, and returns whether there was one.
    func cancelTimer(_ name: String) -> Bool

    /// Cancels an effect of a key, and returns whether it was pending; nil if the work belongs to the group.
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
