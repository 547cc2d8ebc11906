import LockstepFabric

/// A node that takes part: one incarnation of it.
package struct MemberRecord: Hashable, Sendable {
    /// The member's index in the fabric's tables; no two members of a view have the same.
    package let peer: Peer
    /// A number that is new each time the node starts; never 0.
    package let incarnation: UInt64
    /// False for a reader, which has the state and can never be a voter.
    package let mayVote: Bool
    /// The place that the member holds if the voters have its address; nil for a reader, and in a cluster of one host.
    package let voter: Voter?
    /// The host's data about the member, shared with all members: a name, an address, labels.
    package let info: [UInt8]

    /// The longest ``info``, in bytes.
    package static let infoMax = 1024

    package init(peer: Peer, incarnation: UInt64, mayVote: Bool = true, voter: Voter? = nil, info: [UInt8] = []) {
        precondition(incarnation != 0, "an incarnation must not be 0, which is what empty memory says")
        precondition(info.count <= Self.infoMax, "a member's info must not be longer than MemberRecord.infoMax")
        self.peer = peer
        self.incarnation = incarnation
        self.mayVote = mayVote
        self.voter = voter
        self.info = info
    }

    /// Returns true if two incarnations would hold the same place among the voters.
    func sharesAddress(with other: MemberRecord) -> Bool { voter != nil && voter?.address == other.voter?.address }
}

/// A numbered, agreed list of members, in rank order.
package struct MembershipView: Hashable, Sendable {
    package let number: UInt64
    package let members: [MemberRecord]
    /// The voters of a cluster of several hosts. Nil on one host, where the members vote and the kernel reports their deaths.
    package let voters: Voters?
    /// The members of each set of ``voters``, and the number of them that is a majority.
    private let quorums: [Quorum]

    private struct Quorum: Hashable {
        let present: PeerSet
        let majority: Int
    }

    package init(number: UInt64, members: [MemberRecord], voters: Voters? = nil) {
        precondition(
            PeerSet(members.map(\.peer)).count == members.count, "the members of a view must have different places"
        )
        self.number = number
        self.members = members
        self.voters = voters?.naming(members.compactMap(\.voter))
        quorums = (voters?.rosters ?? []).map { roster in
            let present = roster.addresses.compactMap { address in members.first { $0.voter?.address == address } }
            return Quorum(present: PeerSet(present.map(\.peer)), majority: roster.majority)
        }
    }

    package var peers: PeerSet { PeerSet(members.map(\.peer)) }

    /// Returns true if a member, or a node that is about to be one, counts toward a majority.
    package func votes(_ member: MemberRecord) -> Bool {
        guard let voters else { return member.mayVote }
        return member.voter.map { voters.contains($0.address) } ?? false
    }

    /// Returns true if the members that match are more than half of the voters. A voter that is no member counts against them.
    ///
    /// - Parameter dead: The members that the kernel reports dead. They do not count in a cluster of one host.
    package func isMajority(besides dead: PeerSet = PeerSet(), _ isLikeThis: (MemberRecord) -> Bool) -> Bool {
        guard voters != nil else {
            let living = members.lazy.filter { $0.mayVote && !dead.contains($0.peer) }
            return 2 * living.count(where: isLikeThis) > living.count
        }
        return quorums.allSatisfy { quorum in
            members.count { quorum.present.contains($0.peer) && isLikeThis($0) } >= quorum.majority
        }
    }

    /// The rank of this very incarnation, nil if it is not a member.
    package func rank(of member: MemberRecord) -> Int? {
        members.firstIndex { $0.peer == member.peer && $0.incarnation == member.incarnation }
    }

    /// The view that a decision makes of this one: the survivors in rank order, and then the newcomers.
    func next(_ decision: Decision) -> MembershipView {
        let survivors = members.filter { decision.survivors.contains($0.peer) }
        return MembershipView(
            number: number + 1, members: survivors + decision.newcomers, voters: decision.voters ?? voters)
    }

    /// The rank that may propose in a ballot: ballots begin with 1 and go round.
    func owner(of ballot: UInt64) -> Int { Int((ballot - 1) % UInt64(members.count)) }

    /// The first ballot above another that a rank owns.
    func ballot(of rank: Int, above other: UInt64) -> UInt64 {
        let count = UInt64(members.count)
        let first = other / count * count + UInt64(rank) + 1
        return first > other ? first : first + count
    }
}
