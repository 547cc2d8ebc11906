import LockstepFabric
import LockstepProtocol

/// The agreed list of members of a cluster. Every member sees the same views, in the same order.
public struct ClusterView: Sendable, Hashable, CustomStringConvertible {
    /// 1 for the first view; each next one is greater.
    public let number: UInt64
    /// The members in rank order.
    public let members: [Member]
    /// This node's rank: its place in ``members``.
    public let rank: Int

    /// The voters of a cluster of several hosts; nil on one host, where all members but the readers vote.
    package let voters: Voters?

    /// This node.
    package var me: Member { members[rank] }

    /// The change from the previous view; nil for the first view of the cluster.
    public let change: Change?

    /// The difference between a view and the one before. It is a part of the members' decision, so it is the same on
    /// all of them. All of it may be empty: a view also begins when a group gets a new replica.
    public struct Change: Sendable, Hashable {
        /// The time at which the view was proposed, by the clock of the member that proposed it.
        public let time: Timestamp
        /// The members that are new.
        public let joined: [Member]
        /// The members that asked to leave, as they were in the view before.
        public let left: [Member]
        /// The members whose process ended without leaving, as the kernel reported, as they were in the view before.
        public let failed: [Member]
        /// The members that were no longer heard and may still run (stopped or cut off), as they were in the view
        /// before.
        public let silent: [Member]
        /// The members that were demoted because they delayed the others, as they were in the view before. They still run.
        public let slow: [Member]

        package init(
            time: Timestamp, joined: [Member], left: [Member], failed: [Member], silent: [Member], slow: [Member] = []
        ) {
            self.slow = slow
            self.time = time
            self.joined = joined
            self.left = left
            self.failed = failed
            self.silent = silent
        }

        /// All members that are gone, in the order of their ranks in the view before.
        public var gone: [Member] { (left + failed + silent + slow).sorted { $0.rank < $1.rank } }
    }

    /// A node in a view.
    public struct Member: Sendable, Hashable {
        /// The name it joined with.
        public let name: String
        /// The member's position in the view, from 0.
        public let rank: Int
        /// A number that is new each time a node of this name joins.
        public let incarnation: UInt64
        /// The member's process ID on its host.
        public let processID: Int32
        package let traits: NodeTraits
        /// The size of the memory that it shares, in bytes.
        package let regionSize: Int
        /// The member's place in the fabric's tables, from when it joins until it is gone.
        package let peer: Peer
        /// The address at which the member listens for nodes of other hosts; nil if it does not listen.
        package let address: NodeAddress?
        /// The place at which the member accepts direct channels.
        public var channelAddress: ChannelAddress { ChannelAddress(id: incarnation, port: address) }

        package var voter: Voter? { MeshNode(self).voter }

        /// The member's role in the cluster.
        public var role: NodeRole { traits.role }
        /// The labels that describe the member and its location.
        public var labels: NodeLabels { traits.labels }

        package init(
            name: String, rank: Int, incarnation: UInt64, processID: Int32, traits: NodeTraits = NodeTraits(),
            regionSize: Int, peer: Peer, address: NodeAddress? = nil
        ) {
            self.name = name
            self.rank = rank
            self.incarnation = incarnation
            self.processID = processID
            self.traits = traits
            self.regionSize = regionSize
            self.peer = peer
            self.address = address
        }
    }

    package init(number: UInt64, members: [Member], rank: Int, change: Change? = nil, voters: Voters? = nil) {
        self.voters = voters
        self.number = number
        self.members = members
        self.rank = rank
        self.change = change
    }

    /// Returns true if a member counts toward a majority.
    package func votes(_ member: Member) -> Bool {
        guard let voters else { return member.role.mayVote }
        return member.voter.map { voters.contains($0.address) } ?? false
    }

    /// The names of the voters, present or not. A voter has its address instead if it has never been a member, or if the member
    /// with its name listens elsewhere.
    package var voterNames: [String] {
        guard let voters else { return members.filter(votes).map(\.name).sorted() }
        return voters.all.map { voter in
            let hasMoved = members.contains { $0.name == voter.name && $0.voter?.address != voter.address }
            return hasMoved ? voter.address : voter.label
        }.sorted()
    }

    /// Returns how many of some members may fail while the rest are a majority; negative if they are none.
    package func surplus(of some: [Member]) -> Int {
        if let voters { return voters.surplus(of: Set(some.compactMap(\.voter?.address))) }
        return some.count(where: votes) - (members.count(where: votes) / 2 + 1)
    }

    /// True if a view, or a new cluster, may begin without any of `members`, which include this node. On one host the rest of
    /// `members` may be dead, and then do not count toward a majority.
    package func canGoOn(without members: [Member]) -> Bool {
        if let voters {
            let others = Set(voters.all.map(\.address)).subtracting(members.compactMap(\.voter?.address))
            return voters.isMajority(others)
        }
        let gone = Set(members.map(\.incarnation))
        return self.members.count { votes($0) && !gone.contains($0.incarnation) } > (votes(me) ? 1 : 0)
    }

    /// For logs: `view 1: a, b, c (this node is b)`.
    public var description: String {
        let names = members.map(\.name).joined(separator: ", ")
        return "view \(number): \(names) (this node is \(members[rank].name))"
    }
}
