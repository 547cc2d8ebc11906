import LockstepLog
import LockstepProtocol
import Synchronization

// Only the actor knows what an update has deleted. So the node weighs the state: it encodes the state, and only counts the bytes. A whole
// snapshot follows if that frees enough space.
extension GroupLog {
    /// The last weighing of the state.
    struct Weighing {
        /// The index of the weighed state; nil before the first weighing.
        var index: UInt64?
        /// The size of the state at its last weighing or snapshot.
        var bytes = 0
        /// The part of ``bytes`` that a snapshot only links.
        var databaseBytes = 0
        /// The size of the last snapshot's files that compactions have replaced.
        var replacedBytes = 0
        var isCompacting = false
        /// True if a database was last compacted while the disk had room, and so only if that was cheap.
        var mayCompactFurther = false
        /// The time at which the weighing has ended, and its nanoseconds, both with those of the snapshot after it.
        var end: Int64?
        var duration: Int64 = 0
        let hostedAt = now()

        /// Returns true after a pause that leaves weighings 2 % of the time, or a fifth of the time while the disk is tight.
        ///
        /// - Parameter round: The nanoseconds that the last weighings of all groups have taken together.
        func isDue(isTight: Bool, round: Int64) -> Bool {
            let least: Duration = isTight ? .milliseconds(200) : .seconds(20)
            return now() >= (end ?? hostedAt) + max(least.nanoseconds, round * (isTight ? 4 : 50))
        }
    }

    /// The least space that is worth a snapshot while the disk has room, and while the disk is tight.
    private static let gainBytesMin = 4 << 20
    private static let tightGainBytesMin = 64 << 10
    /// The time within which a returning node usually begins to receive a group.
    private static let hostingTime = Duration.seconds(5)

    var weighedBytes: Int { weighing.withLock { $0.bytes } }

    var retentionWhenFreeing: GroupOptions.SnapshotPolicy.Retention? { policy.retention.whenFreeingSpace }

    private var history: GroupHistory? { node.store.manifest.groups[group.name] }

    /// The size of the largest snapshot that a snapshot for freeing space replaces. The log counts only if it keeps another node out.
    private var replaceableBytes: Int {
        guard let history else { return 0 }
        let replacesAll = retentionWhenFreeing == .snapshots(1) && node.configuration.recoveryWindow == nil
        let replaced = history.snapshots.suffix(replacesAll ? .max : 1)
        return replaced.map(\.bytes).reduce(node.diskWatch.hasWaitingNode ? history.restartBytes : 0, max)
    }

    /// Returns false while a weighing from a time on could still find space to free.
    func wasWeighed(since time: Int64) -> Bool {
        let last = weighing.withLock { $0 }
        guard !last.isCompacting else { return false }
        // A group that has just been hosted may still get a replica.
        let isSpare = session == nil && now() - last.hostedAt > Self.hostingTime.nanoseconds
        return retentionWhenFreeing == nil || isSpare || last.index == applied.load(ordering: .relaxed)
            || last.end.map { $0 - last.duration >= time } == true
    }

    /// Asks the replica for a weighing, if its state has changed and the last weighing is long enough ago.
    func requestWeighing(isTight: Bool, round: Int64) {
        let last = weighing.withLock { $0 }
        guard retentionWhenFreeing != nil, !last.isCompacting, last.isDue(isTight: isTight, round: round) else {
            return
        }
        // A state that was not worth a snapshot while the disk had room may be worth one now.
        let mayFreeMore = isWorthFreeing(last, isTight: isTight) || isTight && last.mayCompactFurther
        let isWeighed = last.index == applied.load(ordering: .relaxed) && !mayFreeMore
        guard !isWeighed, isTight || replaceableBytes >= Self.gainBytesMin else { return }
        wantsWeighing.store(true, ordering: .relaxed)
        session?.wake()
    }

    /// Weighs a state, and calls `writeSnapshot` if that frees enough space and fits. It blocks.
    func weigh(_ state: LoggedState, at index: UInt64, writeSnapshot: () throws -> Void) throws {
        let start = now()
        defer {
            weighing.withLock {
                $0.end = now()
                $0.duration = now() - start
            }
            wantsWeighing.store(false, ordering: .relaxed)
            node.diskWatch.wake()
        }
        let isTight = node.diskWatch.pressure > .normal
        // An update copies a large standard collection while the state is held.
        guard isTight || !state.hasLargeStandardCollections else { return }
        let present = try state.checkpoint?.fileSizes() ?? [:]
        let databaseBytes = present.values.reduce(0, +)
        let replaced = history?.snapshots.last?.databaseFiles.filter { present[$0.name] == nil } ?? []
        let bytes = try state.countBytes() + databaseBytes
        let weight = weighing.withLock {
            $0.bytes = bytes
            $0.databaseBytes = databaseBytes
            $0.replacedBytes = replaced.bytes
            return $0
        }
        defer {
            weighing.withLock { $0.index = index }
            if let database = state.checkpoint?.database { compact(database, isTight: isTight) }
        }
        guard isWorthFreeing(weight, isTight: isTight) else { return }
        try writeSnapshot()
        node.diskWatch.noteFreedSpace()
    }

    private func isWorthFreeing(_ weight: Weighing, isTight: Bool) -> Bool {
        let stateBytes = weight.bytes
        guard let budget = node.diskWatch.budget, stateBytes - weight.databaseBytes + budget.floor <= budget.free else {
            return false
        }
        guard isTight else { return replaceableBytes - stateBytes >= max(stateBytes, Self.gainBytesMin) }
        let gain = max((history?.restartBytes ?? 0) - stateBytes, weight.replacedBytes)
        return gain >= max(stateBytes / 16, Self.tightGainBytesMin)
    }

    /// Queues the removal of the history that has left the recovery window. A tight disk also loses the older of the two default
    /// snapshots. Returns false if there is nothing to remove.
    func dropOlderHistory(isTight: Bool) -> Bool {
        let window = node.recoveryWindow
        let keepsOneSnapshot = isTight && retentionWhenFreeing == .snapshots(1)
        let retention = keepsOneSnapshot ? .snapshots(1) : policy.retention
        guard keepsOneSnapshot || window != nil, let session, isLoaded, !isSuspect, let history,
            history.oldestSnapshot(in: retention, or: window) != history.snapshots.first
        else { return false }
        let held = isTight ? nil : heldIndex
        node.apply((group.name, { @Sendable in $0.keep(retention, and: window, andEntriesAfter: held) }), in: session)
        return true
    }
}
