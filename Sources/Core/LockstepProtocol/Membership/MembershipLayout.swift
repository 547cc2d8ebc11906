import LockstepFabric

/// The location of the parts of a membership row: the same in every node's region.
package struct MembershipLayout: Hashable, Sendable {
    /// The offset of the row; a multiple of 64.
    package let start: Int
    /// The limit of words in a proposal and in a decision.
    package let capacity: Int
    /// The limit of words in a wedge report. Only the words in use are written and pushed.
    let reportCapacity: Int
    /// The number of slots, which views use in turn; 1 only to test that a simulation notices.
    var slotCount: UInt64 = 2

    /// Creates a layout.
    ///
    /// - Parameters:
    ///   - capacity: Room for one word for each group, and for four or more words for each newcomer.
    ///   - groupsMax: The number of groups whose wedge report must fit, wherever their replicas are.
    package init(start: Int, capacity: Int = 1 << 14, groupsMax: Int = 0) {
        precondition(start % 64 == 0, "a row must begin at a multiple of 64 bytes")
        precondition(capacity >= 64, "a row needs room for a decision")
        self.start = start
        self.capacity = capacity
        reportCapacity = max(capacity, WedgeReport.wordsMax(groups: groupsMax))
    }

    package var size: Int { slotStart + 2 * slotSize - start }

    // MARK: - Fields independent of the view

    var incarnation: Int { start }
    /// The time at which this node was last awake, by its own clock.
    var heartbeat: Int { start + 8 }
    /// The members that this node does not hear: a hint.
    var suspects: Int { start + 16 }
    /// 1 when this node wants to leave, and 2 when it has left without a view.
    var leaving: Int { start + 24 }
    /// 1 when this node is a learner that is up to date and wants to be a member, with its record.
    var ready: Int { start + 32 }
    /// The offset of the set of members whose death the kernel has reported to this node.
    var dead: Int { start + 40 }
    /// The offset of the host's report on the duration of an update that stalls, or stalled, this node.
    var stall: Int { start + 48 }
    /// The offset of this node's wall clock at its last heartbeat.
    var wallClock: Int { start + 56 }
    /// The last heartbeat that this node has seen of a peer: an ``Echo``.
    func echo(of peer: Peer) -> Int { start + 64 + peer.index * 8 }
    /// This node's ``MembershipSettings/timeout``. Members differ in it while a release changes it.
    var timeout: Int { start + 64 + Peer.countMax * 8 }
    /// The three sets of this node's ``Complaints``.
    var observed: Int { timeout + 8 }
    var slow: Int { timeout + 16 }
    var demotable: Int { timeout + 24 }
    /// 1 while this node is in a long step: ``MembershipMachine/noteBusy(_:)``.
    var busy: Int { timeout + 32 }
    /// This node's ``DiskPressure``.
    var diskPressure: Int { timeout + 40 }

    /// The range that a heartbeat changes.
    package var pulse: Range<Int> { start..<diskPressure + 8 }

    var record: CheckedBlock {
        CheckedBlock(start: pulse.upperBound, capacity: MemberRecord.wordsMax)
    }

    // MARK: - Fields of a view

    private var slotStart: Int { (record.range.upperBound + 63) & ~63 }
    private var slotSize: Int {
        let blocks = CheckedBlock.size(capacity: reportCapacity) + 3 * CheckedBlock.size(capacity: capacity)
        return (MembershipSlotLayout.headSize + blocks + 63) & ~63
    }

    func slot(_ view: UInt64) -> MembershipSlotLayout {
        MembershipSlotLayout(
            start: slotStart + Int(view % slotCount) * slotSize, capacity: capacity, reportCapacity: reportCapacity)
    }
}

/// The layout of one view's fields in a row. Every other view uses the same slot, with another tag.
struct MembershipSlotLayout {
    let start: Int
    let capacity: Int
    let reportCapacity: Int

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
    /// 1 when this node has wedged with ``WedgeReport/lacksGroups``.
    var lacking: Int { start + 56 }
    /// 1 when this node has recorded the proposed voters of the view.
    var recorded: Int { start + 64 }

    static let headSize = 72
    var head: Range<Int> { start..<start + Self.headSize }
    var acceptance: Range<Int> { accepted..<accepted + 8 }

    var report: CheckedBlock { CheckedBlock(start: head.upperBound, capacity: reportCapacity) }
    var decision: CheckedBlock { block(0) }
    /// The two proposal blocks, written in turn so that one can always be read.
    var proposals: [CheckedBlock] { [block(1), block(2)] }

    private func block(_ index: Int) -> CheckedBlock {
        CheckedBlock(start: report.range.upperBound + index * CheckedBlock.size(capacity: capacity), capacity: capacity)
    }
}
