/// A data directory's vote for one durable group, with the voters by name.
///
/// It decides only whether a first view with fewer nodes is of use. The catalogue decides whether the group may recover.
@Wire
package struct VoteSummary: Equatable, Sendable, Codable {
    package var group: String
    /// The term and the view of the last holder set.
    var term: UInt64
    var view: UInt64
    /// The voters of each holder set. Any majority of a set's voters includes enough of its holders.
    var voterSets: [[String]]
    package var acceptsLoss: Bool

    package init(group: String, term: UInt64, view: UInt64, voterSets: [[String]], acceptsLoss: Bool) {
        self.group = group
        self.term = term
        self.view = view
        self.voterSets = voterSets
        self.acceptsLoss = acceptsLoss
    }
}

extension VoteSummary {
    package var isValid: Bool { voterSets.joined().allSatisfy(\.fitsName) }
}

extension [VoteSummary] {
    /// The voters of each set in each group's newest vote. Of two votes for one set, the shorter knows that the set is established.
    private var newestSets: [[String]] {
        Dictionary(grouping: self, by: \.group).values.flatMap { votes in
            votes.max { ($0.term, $0.view, $1.voterSets.count) < ($1.term, $1.view, $0.voterSets.count) }?.voterSets
                ?? []
        }
    }

    /// Returns true if there are durable groups, and some nodes may be enough to recover them.
    package func mayRecover(with present: [String]) -> Bool {
        contains(where: \.acceptsLoss)
            || !isEmpty && newestSets.allSatisfy { $0.count(where: present.contains) > $0.count / 2 }
    }

    /// Returns the names of the voters that are absent, at most as many as a view has members.
    package func missingHolders(among present: [String]) -> [String] {
        [String](Set(newestSets.joined()).subtracting(present).sorted().prefix(ControlLimit.membersMax))
    }
}
