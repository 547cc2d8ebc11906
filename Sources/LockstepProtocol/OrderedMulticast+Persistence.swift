// The members of a durable group tell each other how far their logs are on disk. They use the word of the canary, which such a
// group lacks, so that groups in memory poll no further word.
extension OrderedMulticast {
    /// Notes that this member's log is durable up to an index. Returns true if the next ``publish(_:)`` has to tell that.
    package mutating func notePersisted(_ index: UInt64) -> Bool {
        precondition(canary == nil, "a durable group must have no canary")
        defer { row.canaryStep = max(row.canaryStep, index) }
        return index > row.canaryStep
    }

    /// Returns each member's received position plus its persisted index. Only the disks of `holders` count as behind.
    package func progressByMember(holders: UInt64) -> [UInt64] {
        var (progress, most) = (receivedByMember, persisted(by: holders).upperBound)
        for (member, index) in others.map({ ($0.member, count($0.canaryStep)) }) + [(layout.me, row.canaryStep)] {
            progress[member] += holders >> member & 1 == 1 ? index : most
        }
        return progress
    }

    /// Returns the least and the greatest persisted index of this member and some others, as of the last ``observe()``.
    ///
    /// - Parameter members: One bit for each place in the shard.
    package func persisted(by members: UInt64) -> ClosedRange<UInt64> {
        var (least, most) = (row.canaryStep, row.canaryStep)
        for other in others where members >> other.member & 1 == 1 {
            (least, most) = (min(least, count(other.canaryStep)), max(most, count(other.canaryStep)))
        }
        return least...most
    }
}
