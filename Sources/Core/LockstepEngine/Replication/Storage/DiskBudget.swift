import LockstepLog
import LockstepProtocol

/// The free space of a data directory, and the part of it that must stay free. All figures are bytes.
package struct DiskBudget: Sendable {
    /// The lower bound is one segment of the log. The upper bound is what a fast log writes until all members refuse growth.
    private static let floorRange = 8 << 20...64 << 20

    /// The size of the file system.
    let total: Int
    let free: Int
    /// The size of the snapshots and entries that the directory keeps.
    let history: Int
    /// The room for a whole snapshot of each group. Without that room, deleted data could never be dropped.
    let reserve: Int
    /// The part of the reserve that the snapshots in progress have taken.
    var unfinished = 0
    /// True if the disk was short at the last sample. It must regain some room, so that the refusals do not come and go with each segment.
    var wasShort = false

    /// The free space that is left to the log: a snapshot that would need it is given up.
    var floor: Int { min(max(total / 32, Self.floorRange.lowerBound), Self.floorRange.upperBound) }

    /// The room for the updates that are under way when growth is refused, and for the log of the deletions.
    private var margin: Int { 4 * floor + reserve / 16 }

    /// The free space beyond the reserve and the margin. Growth is refused unless it is positive.
    var headroom: Int { free + min(unfinished, reserve) - reserve - margin - (wasShort ? floor : 0) }

    /// The headroom below which the node frees space. It lets a snapshot end before a steady log has made the disk short.
    var tightHeadroom: Int { margin + reserve / 8 }

    var isTight: Bool { headroom < tightHeadroom }

    /// The space that must stay free, out of the free space.
    package var use: ResourceUse { ResourceUse(.diskReserve, free - headroom, of: max(free, 1)) }

    /// True if the log has taken so much of the margin that a snapshot may soon not fit.
    var isOverdrawn: Bool { headroom < -margin / 2 }

    func pressure(hasTriedToFree: Bool) -> DiskPressure {
        guard headroom <= 0 else { return isTight ? .tight : .normal }
        // A restart needs a new segment, and room for the manifest.
        guard free + unfinished >= Self.floorRange.lowerBound * 3 / 2 else { return .exhausted }
        return hasTriedToFree ? .full : .short
    }

    /// Returns the budget after a part of the history has been dropped.
    package func freeing(_ bytes: Int) -> DiskBudget {
        DiskBudget(total: total, free: free + bytes, history: history - bytes, reserve: reserve)
    }

    /// Returns the further free space that a node needs to return; 0 or less if the node has enough.
    package func lack(for need: SpaceNeed) -> Int {
        // The former history is dropped only when the new history is durable.
        let duringTransfer = need.transferBytes + 2 * floor - free
        guard let state = need.stateBytes else { return duringTransfer }
        let after = DiskBudget(
            total: total, free: free + history - state, history: state, reserve: state, wasShort: true)
        return max(duringTransfer, floor - after.headroom)
    }
}

extension GroupHistory {
    /// The size of the last snapshot and of the later entries, which is seldom less than the size of the next whole snapshot.
    var restartBytes: Int { snapshots.last.map { $0.bytes + logBytes(after: $0.position.index) } ?? 0 }
}
