import LockstepFabric
import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// Samples the free space of a data directory, and frees the space of deleted data. `docs/internals/disk-space.md` has the rules.
package final class DiskWatch: Sendable {
    /// The time between two samples. Other programs may fill the disk too.
    private static let interval = Duration.seconds(1)
    private static let tightInterval = Duration.milliseconds(200)
    /// The least growth of the log that causes a sample.
    private static let stepBytesMin = 1 << 20

    /// The bytes of the snapshots that no history names yet.
    let unfinishedBytes = Atomic(0)
    private let lastPressure = Atomic(DiskPressure.normal.rawValue)
    private let lastBudget = Mutex<DiskBudget?>(nil)
    /// The ``NodeLog/bytesWritten`` at which the next sample is due.
    private let nextSampleBytes = Atomic(Int.max)
    private let sleeper = Sleeper()

    package var pressure: DiskPressure { DiskPressure(rawValue: lastPressure.load(ordering: .relaxed)) ?? .normal }

    /// The last sample; nil before the first durable group is hosted.
    package var budget: DiskBudget? { lastBudget.withLock { $0 } }

    func note(bytesWritten: Int) { if bytesWritten >= nextSampleBytes.load(ordering: .relaxed) { wake() } }

    /// Takes a sample soon.
    func wake() {
        nextSampleBytes.store(.max, ordering: .relaxed)
        sleeper.wake()
    }

    /// Samples until the log has ended. It blocks.
    func run(for node: NodeLog) throws {
        var tightSince = now()
        while case let wakes = sleeper.wakes, node.ending == nil {
            if pressure == .normal { tightSince = now() }
            try sample(node, tightSince: tightSince)
            sleeper.sleep(since: wakes, until: (pressure == .normal ? Self.interval : Self.tightInterval).deadline)
        }
    }

    private func sample(_ node: NodeLog, tightSince: Int64) throws {
        let written = node.bytesWritten.load(ordering: .relaxed)
        let groups = node.hostedGroups
        let hasTriedToFree = groups.allSatisfy { $0.wasWeighed(since: tightSince) }
        guard var budget = node.measureDisk() else { return }
        let wasTight = budget.isTight
        try freeSpace(of: node, groups, isTight: wasTight)
        if wasTight, let after = node.measureDisk() { budget = after }
        lastBudget.withLock { $0 = budget }
        // A node without durable groups writes too little to be a reason for refusals.
        publish(
            groups.isEmpty ? .normal : budget.pressure(after: pressure, hasTriedToFree: hasTriedToFree), budget,
            of: node)
        for group in groups { group.requestWeighing(isTight: budget.isTight) }
        // A byte of the log takes a byte of the free space, and adds a byte to the reserve.
        let distance = budget.isTight ? budget.headroom : budget.headroom - budget.tightHeadroom
        nextSampleBytes.store(written + max(Self.stepBytesMin, distance / 4), ordering: .relaxed)
    }

    private func freeSpace(of node: NodeLog, _ groups: [GroupLog], isTight: Bool) throws {
        let hasDropped = isTight && groups.count { $0.dropOlderSnapshot() } > 0
        guard hasDropped || node.store.hasGarbage(countingSpares: isTight) else { return }
        try BlockingThread.wait { done in node.write({ try $0.removeGarbage(andSpares: isTight) }, then: done) }
    }

    private func publish(_ next: DiskPressure, _ budget: DiskBudget, of node: NodeLog) {
        let wasShort = pressure >= .short
        lastPressure.store(next.rawValue, ordering: .relaxed)
        guard wasShort != (next >= .short) else { return }
        node.logger.warning(
            wasShort ? "this node's disk has room again" : "this node's disk is nearly full",
            metadata: ["free": "\(budget.free)", "needed": "\(budget.free - budget.headroom)"])
    }
}

extension NodeLog {
    /// Returns the present budget; nil if the disk does not tell its size. It blocks.
    package func measureDisk() -> DiskBudget? {
        let unfinished = diskWatch.unfinishedBytes.load(ordering: .relaxed)
        guard let space = store.disk.space else { return nil }
        var reserve = 0
        var kept = 0
        for (name, history) in store.manifest.groups {
            reserve += max(history.restartBytes, self[GroupID(name)]?.weighedBytes ?? 0)
            kept += history.snapshots.first.map(history.bytes(from:)) ?? 0
        }
        return DiskBudget(
            total: space.totalBytes, free: space.freeBytes, history: kept, reserve: reserve, unfinished: unfinished)
    }
}
