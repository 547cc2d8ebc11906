import Lockstep

/// A request of one task, as all replicas know it.
@Wire
struct Ticket: Codable, Sendable, Hashable {
    /// The ``Coordination`` that the task has asked.
    let client: UInt64
    let number: UInt64
}

/// The owner of holds and waiting requests, which end when it does.
enum Owner: Codable, Sendable, Hashable {
    /// The incarnation of a member.
    case member(UInt64)
    case client(SessionKey)
}

extension UpdateContext {
    /// The client or member that sent the update.
    var owner: Owner { client.map(Owner.client) ?? .member(caller.incarnation) }
}

/// A holder of a primitive, or a waiter for it.
struct Party: Codable, Sendable, Hashable {
    let ticket: Ticket
    let owner: Owner
}

extension [Party] {
    /// The sessions of the clients among these parties. A client receives only the changes that concern it.
    var clients: Set<SessionKey> {
        Set(compactMap { party in if case .client(let session) = party.owner { session } else { nil } })
    }
}
