/// The parties that wait at a barrier.
struct Gathering: Codable, Sendable, Equatable {
    let parties: Int
    /// True if all waiting parties fail when one of them goes; false if its place becomes free.
    let breaks: Bool
    private(set) var arrived: [Party] = []

    init(parties: Int, breaks: Bool) {
        self.parties = parties
        self.breaks = breaks
    }

    /// True if all parties have arrived.
    var isComplete: Bool { arrived.count >= parties }

    mutating func add(_ party: Party) { arrived.append(party) }

    /// Gives a waiting party a new owner.
    mutating func reassign(_ party: Party) { arrived.reassign(party) }

    /// Removes parties that have gone, and returns the parties whose wait fails as a result.
    mutating func remove(where isGone: (Party) -> Bool) -> [Party] {
        let before = arrived.count
        arrived.removeAll(where: isGone)
        guard breaks, arrived.count < before else { return [] }
        defer { arrived = [] }
        return arrived
    }
}
