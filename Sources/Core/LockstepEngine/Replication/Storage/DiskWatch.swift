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
    /// The time for which a waiting node, or a snapshot that has freed space, affects the samples.
    private static let lastingTime = Duration.seconds(10)

    /// The share of an overdrawn disk that the log may take before the groups are weighed again.
    private enum LogAllowance {
        case open(untilBytes: Int)
        case usedUp(at: Int64)
    }

    /// The bytes of the snapshots that no history names yet.
    let unfinishedBytes = Atomic(0)
    private let lastPressure = Atomic(DiskPressure.normal.rawValue)
    private let lastBudget = Mutex<DiskBudget?>(nil)
    /// The ``NodeLog/bytesWritten`` at which the next sample is due.
    private let nextSampleBytes = Atomic(Int.max)
    private let sleeper = Sleeper()
    private let observer = Mutex(Observer())
    private let nodeWaitsUntil = Atomic(Int64.min)
    private let dropsSparesUntil = Atomic(Int64.min)

    private struct Observer { var onChange: (@Sendable () -> Void)? }

    package var pressure: DiskPressure { DiskPressure(rawValue: lastPressure.load(ordering: .relaxed)) ?? .normal }

    /// The last sample; nil before the first durable group is hosted.
    package var budget: DiskBudget? { lastBudget.withLock { $0 } }

    func note(bytesWritten: Int) { if bytesWritten >= nextSampleBytes.load(ordering: .relaxed) { wake() } }

    /// Sets the function that is called when the pressure has changed.
    package func onChange(_ body: @escaping @Sendable () -> Void) { observer.withLock { $0.onChange = body } }

    /// True while another node cannot return, because this node's snapshots and entries are too large for its disk.
    var hasWaitingNode: Bool { now() < nodeWaitsUntil.load(ordering: .relaxed) }

    package func noteWaitingNode() { nodeWaitsUntil.store(Self.lastingTime.deadline, ordering: .relaxed) }

    /// Lets the segments go that a deletion has freed. They would be kept for reuse otherwise.
    func noteFreedSpace() { dropsSparesUntil.store(Self.lastingTime.deadline, ordering: .relaxed) }

    /// Takes a sample soon.
    func wake() {
        nextSampleBytes.store(.max, ordering: .relaxed)
        sleeper.wake()
    }

    /// Samples until the log has ended. It blocks.
    func run(for node: NodeLog) throws {
        var tightSince = now()
        var allowance: LogAllowance?
        while case let wakes = sleeper.wakes, node.ending == nil {
            if pressure == .normal { tightSince = now() }
            try sample(node, tightSince: tightSince, &allowance)
            sleeper.sleep(since: wakes, until: (pressure == .normal ? Self.interval : Self.tightInterval).deadline)
        }
    }

    private func sample(_ node: NodeLog, tightSince: Int64, _ allowance: inout LogAllowance?) throws {
        let written = node.bytesWritten.load(ordering: .relaxed)
        let groups = node.hostedGroups
        let hasTriedToFree = groups.allSatisfy { $0.wasWeighed(since: tightSince) }
        guard var budget = node.measureDisk() else { return }
        let wasTight = budget.isTight
        try freeSpace(of: node, groups, isTight: wasTight)
        if wasTight, let after = node.measureDisk() { budget = after }
        lastBudget.withLock { $0 = budget }
        var pressure = budget.pressure(hasTriedToFree: hasTriedToFree)
        allowance = budget.isOverdrawn ? next(after: allowance, written: written, budget, groups) : nil
        // A node that catches up must not be demoted before its first snapshot has cut the log that it has received.
        if case .usedUp = allowance, hasTriedToFree { pressure = .exhausted }
        // A node without durable groups writes too little to be a reason for refusals.
        // But a node that has yet to host the groups of its directory must not pass for a node with room, or a faster node would be demoted.
        if groups.isEmpty { pressure = min(pressure, budget.reserve > 0 ? .tight : .normal) }
        publish(pressure, budget, of: node)
        let round = groups.reduce(0) { sum, group in sum + group.weighing.withLock { $0.duration } }
        for group in groups { group.requestWeighing(isTight: budget.isTight, round: round) }
        // A byte of the log takes a byte of the free space, and adds a byte to the reserve.
        let distance = budget.isTight ? budget.headroom : budget.headroom - budget.tightHeadroom
        nextSampleBytes.store(written + max(Self.stepBytesMin, distance / 4), ordering: .relaxed)
    }

    /// The updates that are still allowed fill the log too. They must not outrun the snapshots that cut the log.
    private func next(after allowance: LogAllowance?, written: Int, _ budget: DiskBudget, _ groups: [GroupLog])
        -> LogAllowance?
    {
        switch allowance {
        case .open(let end): written < end ? allowance : .usedUp(at: now())
        case .usedUp(let time) where !groups.allSatisfy({ $0.wasWeighed(since: time) }): allowance
        case .usedUp, nil: .open(untilBytes: written + budget.floor / 4)
        }
    }

    private func freeSpace(of node: NodeLog, _ groups: [GroupLog], isTight: Bool) throws {
        let hasDropped = groups.count { $0.dropOlderHistory(isTight: isTight) } > 0
        let dropsSpares = isTight || now() < dropsSparesUntil.load(ordering: .relaxed)
        guard hasDropped || node.store.hasGarbage(countingSpares: dropsSpares) else { return }
        try BlockingThread.wait { done in node.write({ try $0.removeGarbage(andSpares: dropsSpares) }, then: done) }
    }

    private func publish(_ next: DiskPressure, _ budget: DiskBudget, of node: NodeLog) {
        guard next != pressure else { return }
        let wasShort = pressure >= .short
        lastPressure.store(next.rawValue, ordering: .relaxed)
        observer.withLock { $0 }.onChange?()
        guard wasShort != (next >= .short) else { return }
        node.logger.warning(
            wasShort ? "this node's disk has room again" : "this node's disk is nearly full",
            metadata: ["free": "\(budget.free)", "needed": "\(budget.free - budget.headroom)"])
    }
}
