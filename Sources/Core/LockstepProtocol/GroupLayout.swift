import LockstepFabric

/// The members of a group in one view, and where each keeps its counter row and ring in its own region.
package struct GroupLayout: Sendable {
    package struct Member: Sendable {
        package let peer: Peer
        /// The offset of its ``CounterRow``.
        package let row: Int
        /// The range of its ring; empty if it does not send.
        package let ring: Range<Int>

        package init(peer: Peer, row: Int, ring: Range<Int>) {
            precondition(
                ring.isEmpty || (ring.count.nonzeroBitCount == 1 && ring.count >= Record.ringSizeMin),
                "a ring's size must be a power of two of at least Record.ringSizeMin"
            )
            self.peer = peer
            self.row = row
            self.ring = ring
        }
    }

    package let tag: ViewTag
    /// The members, in rank order.
    package let members: [Member]
    /// This node's place among the members.
    package let me: Int
    /// The member indices of the senders, in rank order.
    package let senders: [Int]

    package init(view number: UInt64, members: [Member], me: Int) {
        precondition(members.indices.contains(me), "a node must be a member of the groups that it runs")
        tag = ViewTag(view: number)
        self.members = members
        self.me = me
        senders = members.indices.filter { !members[$0].ring.isEmpty }
    }

    /// All members of the group except this node.
    package var others: PeerSet {
        PeerSet(members.indices.filter { $0 != me }.map { members[$0].peer })
    }
}
