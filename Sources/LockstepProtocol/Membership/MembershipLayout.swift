import LockstepFabric

/// The location of the parts of a membership row: the same in every node's region.
package struct MembershipLayout: Hashable, Sendable {
    /// The offset of the row; a multiple of 64.
    package let start: Int
    /// The limit of words in each of a wedge report, a proposal and a decision.
    package let capacity: Int
    /// The number of slots, which views use in turn; 1 only to test that a simulation notices.
    var slotCount: UInt64 = 2

    /// For each shard a word and a quarter must fit into `capacity`, and for each newcomer four or more.
    package init(start: Int, capacity: Int = 1 << 14) {
        precondition(start % 64 == 0, "a row must begin at a multiple of 64 bytes")
        precondition(capacity >= 64, "a row needs room for a decision")
        self.start = start
        self.capacity = capacity
    }

    package var size: Int { slotStart + 2 * slotSize - start }

    // MARK: - Fields independent of the view

    var incarnation: Int { start }
    /// The time at which this node was last awake, by its own clock.
    var heartbeat: Int { start + 8 }
    /// The members that this node does not hear: a hint.
    var suspects: Int { start + 16 }
    /// 1 when this node wants to leave.
    var leaving: Int { start + 24 }
    /// 1 when this node is a learner that is up to date and wants to be a member, with its record.
    var ready: Int { start + 32 }
    /// The offset of the set of members whose death the kernel has reported to this node.
    var dead: Int { start + 40 }
    /// The offset of the host's report on the duration of an update that stalls, or stalled, this node.
    var stall: Int { start + 48 }
    /// This node's ``MembershipSettings/timeout``. Members differ in it while a release changes it.
    var timeout: Int { start + 56 }
    /// The last heartbeat that this node has seen of a peer: an ``Echo``.
    func echo(of peer: Peer) -> Int { start + 64 + peer.index * 8 }

    /// The range that a heartbeat changes.
    package var pulse: Range<Int> { start..<start + 64 + Peer.countMax * 8 }

    var record: CheckedBlock {
        CheckedBlock(start: pulse.upperBound, capacity: 3 + (MemberRecord.infoMax + 7) / 8)
    }

    // MARK: - Fields of a view

    private var slotStart: Int { (record.range.upperBound + 63) & ~63 }
    private var slotSize: Int { (64 + 4 * CheckedBlock.size(capacity: capacity) + 63) & ~63 }

    func slot(_ view: UInt64) -> MembershipSlotLayout {
        MembershipSlotLayout(start: slotStart + Int(view % slotCount) * slotSize, capacity: capacity)
    }
}

/// The layout of one view's fields in a row. Every other view uses the same slot, with another tag.
struct MembershipSlotLayout {
    let start: Int
    let capacity: Int

    /// The full number of the view; all the words after it are counters with its tag.
    var view: Int { start }
    /// 1 when the host has installed the view.
    var installed: Int { start + 8 }
    var wedged: Int { start + 16 }
    var promised: Int { start + 24 }
    var accepted: Int { start + 32 }
    var decided: Int { start + 40 }
    /// 1 when this node has the state with which the view begins, whether its host is done with that or not.
    var holding: Int { start + 48 }

    var head: Range<Int> { start..<start + 64 }
    var acceptance: Range<Int> { accepted..<accepted + 8 }

    var report: CheckedBlock { block(0) }
    var decision: CheckedBlock { block(1) }
    /// The two proposal blocks, written in turn so that one can always be read.
    var proposals: [CheckedBlock] { [block(2), block(3)] }

    private func block(_ index: Int) -> CheckedBlock {
        CheckedBlock(start: start + 64 + index * CheckedBlock.size(capacity: capacity), capacity: capacity)
    }
}
