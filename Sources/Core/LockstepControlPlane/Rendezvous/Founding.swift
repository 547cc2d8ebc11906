import LockstepProtocol

/// A node's part in a first view, should it find no running cluster.
package struct Founding: Sendable {
    /// The votes in the node's data directory.
    package var votes: [VoteSummary] = []
    /// The voters of the last view that the node has recorded.
    package var voters: Voters?
    /// Called when the nodes that this one waits for change.
    package var report: @Sendable (JoinProgress) -> Void = { _ in }

    package init(votes: [VoteSummary] = [], report: @escaping @Sendable (JoinProgress) -> Void = { _ in }) {
        self.votes = votes
        self.report = report
    }
}

extension [RendezvousHello] {
    /// True if these nodes of one host may form a first view although fewer are here than the first of them expects, because
    /// they have groups to recover. A group whose voters are missing then waits alone, and delays no other group.
    var mayRestart: Bool {
        let votes = flatMap(\.votes)
        guard let expected = first?.expected, hasHistory, contains(where: \.node.traits.role.mayVote) else {
            return false
        }
        return count > expected / 2 || votes.contains(where: \.acceptsLoss)
            || votes.mayRecover(with: map(\.node.name))
    }
}

extension [MeshNode] {
    /// The nodes in the order of a first view. Names are compared by bytes, so that all nodes agree whatever their locale.
    var inRankOrder: [MeshNode] { sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) } }
}

extension JoinProgress {
    /// Creates the progress of nodes that have these votes in their data directories.
    init(present: [String], expected: Int, votes: [VoteSummary]) {
        let missing = votes.contains(where: \.acceptsLoss) ? [] : votes.missingHolders(among: present)
        self.init(present: present, expected: expected, missing: missing)
    }
}
