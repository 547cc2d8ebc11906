import Lockstep
import LockstepLog

/// The data directories with which a cluster begins again from a backup.
///
/// Each group goes to one node, if possible to the node from which it was copied. The other nodes wait for that node, and get the group from there.
package struct Restore {
    /// The history that each group gets.
    package private(set) var histories: [String: GroupHistory] = [:]

    /// True if the program was upgraded after the restored moment.
    package private(set) var needsFormerRelease = false
    private let backup: Backup
    private let nodes: [String]

    /// - Parameters:
    ///   - time: One of the backup's moments; nil for the last moment.
    ///   - nodes: At least one name.
    ///   - promotions: The number of promotions that the cluster's witness asks for; nil for that of the backup.
    package init(_ backup: Backup, until time: Timestamp?, for nodes: [String], promotions: Int?) throws {
        self.backup = backup
        self.nodes = nodes
        let manifest = backup.store.manifest
        // A new origin keeps all earlier directories out.
        let origin = UInt64.random(in: 1 ... .max)
        for (group, whole) in manifest.groups {
            var reader = backup.store.reader(of: group)
            if let time, whole.end.index > 0 {
                try reader.rewind(to: time.nanoseconds)
                if try reader.isCreated(after: time.nanoseconds) { continue }
                if try reader.rewindRelease(to: time.nanoseconds) { needsFormerRelease = true }
            }
            var history = reader.history
            history.restore(
                as: origin, isComplete: manifest.incompleteGroups?.contains(group) != true,
                afterDeletionAt: manifest.lastDeletionTime)
            if let promotions { history.stored.vote.promotions = promotions }
            histories[group] = history
        }
    }

    /// Lets a later release run the restored entries.
    package mutating func allowAnyRelease() {
        for group in histories.keys { histories[group]?.stored.allowAnyRelease() }
        needsFormerRelease = false
    }

    /// Leaves out all groups but those of one service, whose names begin with the service's name.
    package mutating func keepOnly(service name: String) {
        histories = histories.filter { group, _ in group.prefix { $0 != "/" && $0 != "." } == name }
    }

    /// The groups whose last signature was after the moment of the restore.
    package var groupsWithoutSignature: [String] {
        histories.filter { $1.signedHead == nil && backup.store.manifest.groups[$0]?.signedHead != nil }.keys.sorted()
    }

    /// Writes and verifies the data directory of one node.
    package func fill(_ directory: DirectoryCopy, for owner: LogOwner) throws {
        var manifest = Manifest(owner: owner, identity: randomNumber())
        manifest.denials = backup.store.manifest.denials
        try directory.fill(from: backup.store, as: manifest, coding: .wire, groups: Set(histories.keys)) {
            group, history in
            history = histories[group] ?? history
            // No node would pass on a group that the program does not host.
            guard backup.store.manifest.backup?.dormantGroups.contains(group) != true else { return }
            guard case let holder = holder(of: group), holder != owner.node else { return }
            history.removeAll()
            history.stored = history.stored.awaiting(holder)
        }
    }

    private func holder(of group: String) -> String {
        let manifest = backup.store.manifest
        let source = manifest.backup?.sources[group] ?? manifest.owner.node
        if nodes.contains(source) { return source }
        return nodes[(manifest.backup?.nodes.firstIndex(of: source) ?? 0) % nodes.count]
    }
}
