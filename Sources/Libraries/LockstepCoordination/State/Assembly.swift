/// The parties of a double barrier, which begin together and end together.
struct Assembly: Codable, Sendable, Equatable {
    let parties: Int
    /// True once all parties have arrived.
    private(set) var isOpen = false
    private(set) var inside: [Party] = []
    private(set) var leaving: [Party] = []

    init(parties: Int) { self.parties = parties }

    var isEmpty: Bool { inside.isEmpty && leaving.isEmpty }

    /// Returns the state of a request to enter or to leave; nil if there is none.
    func state(of ticket: Ticket, at version: UInt64) -> TicketState? {
        if inside.contains(where: { $0.ticket == ticket }) { return isOpen ? .granted(token: version) : .waiting }
        return leaving.contains { $0.ticket == ticket } ? .waiting : nil
    }

    /// Adds a party. Returns all parties once the last has entered.
    mutating func enter(_ party: Party) -> [Party] {
        inside.append(party)
        guard inside.count == parties else { return [] }
        isOpen = true
        return inside
    }

    /// Marks a party as done. It then waits under a different ticket from the one it entered with.
    mutating func leave(_ ticket: Ticket, as party: Party) -> [Party] {
        inside.removeAll { $0.ticket == ticket }
        leaving.append(party)
        return takeLeaving()
    }

    /// Gives a party that is inside a new owner.
    mutating func reassign(_ party: Party) { inside.reassign(party) }

    /// Removes parties that have gone, so that the others no longer wait for them.
    mutating func remove(where isGone: (Party) -> Bool) -> [Party] {
        inside.removeAll(where: isGone)
        leaving.removeAll(where: isGone)
        return takeLeaving()
    }

    private mutating func takeLeaving() -> [Party] {
        guard isOpen, inside.isEmpty else { return [] }
        defer { leaving = [] }
        return leaving
    }
}
