import Lockstep

/// A request of one task, as all replicas know it.
@Wire
struct Ticket: Codable, Sendable, Hashable {
    /// The ``Coordination`` that the task has asked.
    let client: UInt64
    let number: UInt64
}

/// The state of a request, for a process that may have missed the grant.
enum TicketState: Codable, Sendable, Equatable {
    case waiting
    case granted(token: UInt64)
    /// The coordinator has no record of the request any more.
    case gone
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
    /// Gives the party with the same ticket a new owner.
    mutating func reassign(_ party: Party) {
        if let place = firstIndex(where: { $0.ticket == party.ticket }) { self[place] = party }
    }

    /// The sessions of the clients among these parties. A client receives only the changes that concern it.
    var clients: Set<SessionKey> {
        Set(compactMap { party in if case .client(let session) = party.owner { session } else { nil } })
    }
}
