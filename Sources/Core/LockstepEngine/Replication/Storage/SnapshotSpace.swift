import LockstepLog
import Synchronization

/// The space that one snapshot takes from the reserve while it is written.
final class SnapshotSpace: Sendable {
    /// The bytes between two looks at the free space.
    private static let stepBytes = 1 << 20

    private let log: GroupLog
    private let mayGiveUp: Bool
    private let bytes = Atomic(0)

    /// - Parameter mayGiveUp: False for a snapshot that repairs the history. The node cannot go on without such a snapshot.
    init(for log: GroupLog, mayGiveUp: Bool) {
        self.log = log
        self.mayGiveUp = mayGiveUp
    }

    deinit { log.node.diskWatch.unfinishedBytes.subtract(bytes.load(ordering: .relaxed), ordering: .relaxed) }

    /// Counts bytes that are about to be written. Throws `overloaded` if they would take the last space from the log.
    func take(_ count: Int) throws(LockstepError) {
        let watch = log.node.diskWatch
        watch.unfinishedBytes.add(count, ordering: .relaxed)
        let (before, after) = bytes.add(count, ordering: .relaxed)
        guard mayGiveUp, after / Self.stepBytes > before / Self.stepBytes, let floor = watch.budget?.floor,
            let free = log.node.store.disk.space?.freeBytes, free < floor
        else { return }
        log.weighing.withLock { $0.bytes = max($0.bytes, after) }
        throw LockstepError(
            .overloaded,
            "The snapshot of \"\(log.group)\" does not fit into \"\(log.node.store.disk.path)\". Delete data, or make room on that disk."
        )
    }
}
