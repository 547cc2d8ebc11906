import LockstepLog

/// A data directory's vote for one durable group, with the voters by name.
///
/// It decides only whether a first view with fewer nodes is of use. The catalogue decides whether the group may recover.
@Wire
package struct VoteSummary: Equatable, Sendable, Codable {
    var group: String
    /// The term and the view of the last holder set.
    var term: UInt64
    var view: UInt64
    /// The voters of each holder set. Any majority of a set's voters includes enough of its holders.
    var voterSets: [[String]]
    var acceptsLoss: Bool
}

extension VoteSummary {
    /// Returns the votes of a directory, as many as fit into half a message.
    static func all(in manifest: Manifest) -> [VoteSummary] {
        let votes = manifest.groups.compactMap { group, history -> VoteSummary? in
            let stored = history.stored
            guard let last = stored.vote.sets.last?.id else { return nil }
            return VoteSummary(
                group: group, term: last.term, view: last.view,
                voterSets: stored.vote.sets.map { $0.voters.values.sorted() }, acceptsLoss: stored.acceptsLoss)
        }.sorted { $0.group < $1.group }
        var room = ControlLimit.payloadBytesMax / 2
        return (votes.filter(\.acceptsLoss) + votes.filter { !$0.acceptsLoss }).prefix { vote in
            room -= WireWriter.bytes(ofPlain: vote).count
            return room >= 0
        }
    }

    var isValid: Bool { voterSets.joined().allSatisfy(\.fitsName) }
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
    func mayRecover(with present: [String]) -> Bool {
        contains(where: \.acceptsLoss)
            || !isEmpty && newestSets.allSatisfy { $0.count(where: present.contains) > $0.count / 2 }
    }

    /// Returns the names of the voters that are absent, at most as many as a view has members.
    func missingHolders(among present: [String]) -> [String] {
        [String](Set(newestSets.joined()).subtracting(present).sorted().prefix(ControlLimit.membersMax))
    }
}
