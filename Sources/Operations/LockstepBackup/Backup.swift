import Lockstep
import LockstepLog

/// A finished backup, of a cluster or of a single data directory.
package struct Backup {
    package let store: LogStore
    /// The times to which the backup can be restored.
    package let moments: ClosedRange<Timestamp>
    /// The group whose history begins at the first of the ``moments``; nil if a group was deleted then.
    package let shortestGroup: String?

    package init(at path: String) throws {
        store = try LogStore.open(LocalDisk(path), .read)
        let manifest = store.manifest
        guard let time = manifest.backupTime else {
            throw LockstepError(
                .invalidConfiguration, "\"\(path)\" is a data directory. Name a backup, which `lockstep backup` makes.")
        }
        let shortest = manifest.groups.map { (start: $1.snapshots.first?.position.time ?? 0, group: $0) }.max {
            $0.start < $1.start
        }
        let deletionTime = manifest.groups.values.compactMap(\.stored.formerDeletionTime).reduce(
            manifest.lastDeletionTime ?? 0, max)
        let start = max(shortest?.start ?? 0, deletionTime)
        shortestGroup = shortest?.start == start ? shortest?.group : nil
        moments = Timestamp(nanoseconds: min(start, time))...Timestamp(nanoseconds: time)
    }

    /// The names of the cluster's nodes.
    package var nodes: [String] {
        let manifest = store.manifest
        return manifest.backup?.nodes
            ?? Set(manifest.groups.values.flatMap(\.voterNames) + [manifest.owner.node]).sorted()
    }

    /// Returns the time at which the oldest group was created; nil if no history reaches back to its creation.
    package func firstCreationTime() throws -> Timestamp? {
        let times = try store.manifest.groups.keys.compactMap { try store.reader(of: $0).creationTime() }
        return times.min().map(Timestamp.init(nanoseconds:))
    }

    /// Reads all files, and returns their damage.
    package func findDamage() throws -> [LogError] {
        try store.manifest.groups.keys.sorted().flatMap { try store.reader(of: $0).findDamage() }
    }
}
