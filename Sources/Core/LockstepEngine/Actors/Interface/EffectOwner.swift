/// The part of a shard that takes over the work of keyed methods, so that the work belongs to their keys instead of the group.
package protocol EffectOwner: AnyObject {
    /// Takes over work of the running update, and returns its identifier; nil if the work belongs to the group.
    func take(_ work: WorkRequest, in system: LockstepSystem) throws -> EffectID?

    /// Takes over a published change; returns false if the change belongs to the group.
    func take(change: any Codable & Sendable, for clients: Set<SessionKey>?) -> Bool

    /// The number of calls that wait outside the outbox, and count against its limit.
    var heldCalls: Int { get }

    /// True if a method that fails changes nothing, as in an actor by key.
    var undoesFailedMethods: Bool { get }

    /// Returns true if an outcome for which no key waits must not reach the actor.
    func dropsOutcome(of id: EffectID) -> Bool

    /// Cancels the timer of a key; returns false if it is not pending.
    func cancel(_ timer: EffectID) -> Bool

    /// Notes that a call has left the outbox, and waits in a shard of its receiver.
    func notePostponed(_ id: EffectID, ticket: Int64, in system: LockstepSystem)

    /// Returns the call that brings an outcome to the keys of a call or an effect; nil if that work belongs to the group.
    func settlement(of id: EffectID, with outcome: EncodedOutcome) -> EncodedCall?
}

/// Work that an update leaves for later. `keys` has the positions of the keys that the called method names.
package enum WorkRequest {
    case timer(EncodedCall, due: Timestamp, keys: [UInt64], name: String?)
    case call(OutgoingCall, keys: [UInt64])
    case effect([UInt8])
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
