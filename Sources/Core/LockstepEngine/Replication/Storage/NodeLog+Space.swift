import LockstepLog
import LockstepProtocol
import Synchronization

extension NodeLog {
    /// The most groups that a returning node names, so that its question stays short.
    private static let namedGroupsMax = 256

    /// Returns the present budget; nil if the disk does not tell its size. It blocks.
    ///
    /// - Parameter countingGarbage: True if the files that the node is about to delete count as free space.
    package func measureDisk(countingGarbage: Bool = false) -> DiskBudget? {
        let unfinished = diskWatch.unfinishedBytes.load(ordering: .relaxed)
        guard let space = store.disk.space else { return nil }
        var reserve = 0
        var kept = 0
        for (name, history) in store.manifest.groups {
            reserve += max(history.restartBytes, self[GroupID(name)]?.weighedBytes ?? 0)
            kept += history.snapshots.first.map(history.bytes(from:)) ?? 0
        }
        let garbage = countingGarbage ? store.garbageBytes() : 0
        return DiskBudget(
            total: space.totalBytes, free: space.freeBytes + garbage, history: kept, reserve: reserve,
            unfinished: unfinished,
            wasShort: diskWatch.pressure >= .short)
    }

    /// The index of the last entry of each of the largest groups, by name.
    package var endsOfLargestGroups: [String: UInt64] {
        let groups = store.manifest.groups.filter { $1.end.index > 0 }.sorted {
            $0.value.restartBytes > $1.value.restartBytes
        }
        return Dictionary(uniqueKeysWithValues: groups.prefix(Self.namedGroupsMax).map { ($0, $1.end.index) })
    }

    /// Returns the space that another node needs to catch up with this node.
    ///
    /// - Parameter ends: The other node's ``endsOfLargestGroups``.
    package func spaceNeed(toCatchUpFrom ends: [String: UInt64], wasDemoted: Bool) -> SpaceNeed {
        var transferBytes = 0
        var stateBytes = 0
        for (name, history) in store.manifest.groups {
            guard let end = ends[name], let first = history.snapshots.first else { continue }
            let start = history.earlyEntriesStart ?? first.position.index
            let logBytes = end >= start ? history.logBytes(after: end) : .max
            transferBytes += min(logBytes, history.restartBytes)
            stateBytes += history.restartBytes
        }
        let wouldBeDemoted = wasDemoted && diskWatch.budget?.isTight != true
        return SpaceNeed(transferBytes: transferBytes, stateBytes: wouldBeDemoted ? stateBytes : nil)
    }
}
