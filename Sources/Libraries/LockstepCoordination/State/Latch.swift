/// A count of events, and the parties that wait for it to reach their goal.
struct Latch: Codable, Sendable, Equatable {
    struct Waiter: Codable, Sendable, Equatable {
        let party: Party
        let goal: Int
    }

    private(set) var counted = 0
    private(set) var waiting: [Waiter] = []

    /// True if the latch is in its initial state.
    var isUnused: Bool { counted == 0 && waiting.isEmpty }

    /// Adds to the count, saturating at `Int.max`.
    mutating func count(by steps: Int) {
        let (sum, isTooLarge) = counted.addingReportingOverflow(max(0, steps))
        counted = isTooLarge ? .max : sum
    }

    mutating func wait(for goal: Int, _ party: Party) { waiting.append(Waiter(party: party, goal: goal)) }

    /// Removes and returns the parties whose goal is reached.
    mutating func open() -> [Party] {
        let passing = waiting.filter { $0.goal <= counted }
        waiting.removeAll { $0.goal <= counted }
        return passing.map(\.party)
    }

    mutating func remove(where isGone: (Party) -> Bool) { waiting.removeAll { isGone($0.party) } }

    /// Resets the count to zero; waiting parties keep waiting.
    mutating func reset() { counted = 0 }
}
