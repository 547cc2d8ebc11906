import LockstepFabric

// The members of a durable group tell each other how far their logs are on disk. They use the word of the canary, which such a
// group lacks, so that groups in memory poll no further word.
extension OrderedMulticast {
    /// Notes that this member's log is durable up to an index. Returns true if the next ``publish(_:)`` has to tell that.
    package mutating func notePersisted(_ index: UInt64) -> Bool {
        precondition(!gate.hasCanary, "a durable group must have no canary")
        defer { row.canaryStep = max(row.canaryStep, index) }
        return index > row.canaryStep
    }

    /// Returns each member's received position plus its persisted index. Only the disks of `holders` count as behind.
    package func progressByMember(holders: UInt64) -> [UInt64] {
        var progress = receivedByMember
        let most = persisted(by: holders).upperBound
        for (member, index) in others.map({ ($0.member, count($0.canaryStep)) }) + [(layout.me, row.canaryStep)] {
            progress[member] += holders >> member & 1 == 1 ? index : most
        }
        return progress
    }

    /// Returns the least and the greatest persisted index of this member and some others, as of the last ``observe()``.
    ///
    /// - Parameter members: One bit for each place in the group.
    package func persisted(by members: UInt64) -> ClosedRange<UInt64> {
        var least = row.canaryStep
        var most = row.canaryStep
        for other in others where members >> other.member & 1 == 1 {
            let index = count(other.canaryStep)
            least = min(least, index)
            most = max(most, index)
        }
        return least...most
    }

    /// Notes that this member's disk marks the entries up to an index. Returns true if the next ``publish(_:)`` has to tell that.
    ///
    /// From the first call on, the marks of the other members count as news. ``marked(by:)`` must follow in the same turn.
    package mutating func noteMarked(_ index: UInt64) -> Bool {
        let former = marks?.own ?? 0
        marks = (max(former, index), sumOfOtherMarks)
        guard index > former else { return false }
        region.storeReleasing(Counter.pack(index, tag), at: layout.members[layout.me].row + CounterRow.marked)
        publishPersistedAgain()
        return true
    }

    /// Returns the least and the greatest marked index of this member and some others.
    ///
    /// - Parameter members: One bit for each place in the group.
    package func marked(by members: UInt64) -> ClosedRange<UInt64> {
        var least = marks?.own ?? 0
        var most = least
        for other in others where members >> other.member & 1 == 1 {
            let index = count(other.load(CounterRow.marked))
            least = min(least, index)
            most = max(most, index)
        }
        return least...most
    }

    /// True if another member has published a mark since the last ``noteMarked(_:)``.
    var hasNewMarks: Bool { marks?.others != sumOfOtherMarks }

    private var sumOfOtherMarks: UInt64 { others.reduce(0) { $0 + count($1.load(CounterRow.marked)) } }
}
