import LockstepProtocol

/// A node's introduction. On one host, the descriptor of its region comes with it.
@Wire
package struct RendezvousHello: Equatable, Sendable, Codable {
    var cluster: String
    /// The number of nodes in the first view.
    var expected: Int
    var node: MeshNode
    var votes: [VoteSummary] = []
    /// The node's seeds, sorted; empty on one host.
    var seeds: [String] = []
    /// The voters of the last view that the node has recorded, in its directory or in its memory.
    var recordedVoters: Voters?

    package init(
        cluster: String, expected: Int, node: MeshNode, votes: [VoteSummary] = [], seeds: [NodeAddress] = [],
        recordedVoters: Voters? = nil
    ) {
        self.cluster = cluster
        self.expected = expected
        self.node = node
        self.votes = votes
        self.seeds = seeds.map(\.description).sorted()
        self.recordedVoters = recordedVoters
    }

    var addressText: String { node.address?.description ?? "" }

    /// True if the node has been a member of a cluster, as far as it can tell.
    var hasHistory: Bool { !votes.isEmpty || recordedVoters != nil || node.traits.hasRejoined }

    /// The voters as far as this node alone knows them.
    var knownVoters: Voters { recordedVoters ?? Voters(seeds: seeds) }

    /// Returns the voters by which this node founds a cluster with some others.
    func voters(with others: [RendezvousHello]) -> Voters {
        let nodes = [self] + others
        guard let recorded = Voters.merging(nodes.compactMap(\.recordedVoters)) else { return Voters(seeds: seeds) }
        let configured = seeds.map { Voter(address: $0) }
        // A voter has moved if its data directory is at another address among the seeds.
        let relocated = recorded.relocating(nodes.compactMap(\.node.voter).filter { seeds.contains($0.address) })
        let hasMoved = relocated.isValid && relocated.rosters.map(\.addresses) != recorded.rosters.map(\.addresses)
        let known = hasMoved ? relocated.proposing(configured) : recorded
        let isEnough = known.accepts(seeds: seeds) && known.isMajority(of: nodes.map(\.node))
        let acceptsLoss = nodes.contains { $0.votes.contains(where: \.acceptsLoss) }
        guard acceptsLoss, !isEnough, known.rosters.contains(where: { $0.addresses != seeds }) else { return known }
        return recorded.proposing(configured).established()
    }

    /// Returns the reason why this node and another cannot be in one first view; nil if they can.
    ///
    /// A restart does not wait for equal settings, since a cluster may stop in the middle of a rollout that changes them.
    func difference(from other: RendezvousHello) -> String? {
        let recorded = Voters.merging([recordedVoters, other.recordedVoters].compactMap(\.self))
        let areAccepted = recorded.map { $0.accepts(seeds: seeds) && $0.accepts(seeds: other.seeds) } ?? false
        guard seeds == other.seeds || areAccepted else {
            return """
                The seeds of this node are \(listed(seeds)), and those of "\(other.node.name)" are \(listed(other.seeds)). \
                Give all nodes the same seeds.
                """
        }
        return expected == other.expected || hasHistory || other.hasHistory ? nil : mismatch(with: other.expected)
    }

    /// Returns the message for this node if its seeds have never been the voters of its cluster.
    func mismatch(with voters: Voters) -> String {
        """
        The seeds of this node are \(listed(seeds)), and the voters of its cluster are \(listed(voters.latest.addresses)). \
        Make the voters this node's seeds. Change the voters with `lockstep admit`, `drain` and `remove`.
        """
    }

    /// Returns the message for this node if the nodes that wait already expect another number.
    func mismatch(with others: Int) -> String {
        "This node expects \(expected) nodes in cluster \"\(cluster)\" and those already waiting expect \(others): "
            + "give all nodes the same number."
    }
}

extension [RendezvousHello] {
    /// True if any of these nodes has been a member, so that a first view does not wait for all expected nodes.
    var hasHistory: Bool { contains(where: \.hasHistory) }
}
