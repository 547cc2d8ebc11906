import LockstepLog
import LockstepProtocol

/// The free space of a data directory, and the part of it that must stay free. All figures are bytes.
package struct DiskBudget: Sendable {
    /// The lower bound is two segments of the log. The upper bound is what a fast log writes until all members refuse growth.
    private static let marginRange = 16 << 20...256 << 20

    /// The size of the file system.
    let total: Int
    package let free: Int
    /// The size of the snapshots and entries that the directory keeps.
    let history: Int
    /// The room for a whole snapshot of each group. Without that room, deleted data could never be dropped.
    package let reserve: Int
    /// The part of the reserve that the snapshots in progress have taken.
    var unfinished = 0

    /// The free space that is left to the log: a snapshot that would need it is given up.
    var floor: Int { min(max(total / 16, Self.marginRange.lowerBound), Self.marginRange.upperBound) / 2 }

    /// The room for the updates that are under way when growth is refused, and for the log of the deletions.
    private var margin: Int { 2 * floor + reserve / 16 }

    /// The free space beyond the reserve and the margin. Growth is refused unless it is positive.
    var headroom: Int { free + min(unfinished, reserve) - reserve - margin }

    /// The headroom below which the node frees space. It lets a snapshot end before a steady log has made the disk short.
    var tightHeadroom: Int { 2 * margin + reserve / 8 }

    package var isTight: Bool { headroom < tightHeadroom }

    /// The space that must stay free, out of the free space.
    package var use: ResourceUse { ResourceUse(.diskReserve, free - headroom, of: max(free, 1)) }

    /// Returns the pressure after `former`. A short disk must regain some room, so that the refusals do not come and go with each segment.
    func pressure(after former: DiskPressure, hasTriedToFree: Bool) -> DiskPressure {
        guard headroom <= (former >= .short ? floor : 0) else { return isTight ? .tight : .normal }
        return hasTriedToFree || free < floor / 2 ? .full : .short
    }

    /// Returns the further free space that a node needs to take the state of a member; 0 or less if the node has enough.
    ///
    /// - Parameter mustStayRoomy: True if the node would be demoted again unless it has headroom afterwards.
    package func lack(toReceive state: Int, mustStayRoomy: Bool) -> Int {
        // The former history is dropped only when the new history is durable.
        let duringTransfer = state + floor - free
        let after = DiskBudget(total: total, free: free + history - state, history: state, reserve: state)
        return mustStayRoomy ? max(duringTransfer, after.margin - after.headroom) : duringTransfer
    }
}

extension GroupHistory {
    /// The size of the last snapshot and of the later entries, which is seldom less than the size of the next whole snapshot.
    var restartBytes: Int { snapshots.last.map { $0.bytes + logBytes(after: $0.position.index) } ?? 0 }
}
