import CLockstep
import LockstepFabric
import LockstepLog
import Logging
import Synchronization

/// Samples the memory of the process, and lets a node's groups refuse new updates at the limit.
final class MemoryWatch: Sendable {
    private static let periods = Duration.milliseconds(5)...Duration.milliseconds(100)
    /// The fastest growth that the samples are to keep up with, in bytes per millisecond.
    private static let growthMax = 2 << 20
    private static let trimPeriod = Duration.seconds(2)

    let limitBytes: Int
    private let registry: GroupRegistry
    private let isFull = Atomic<Bool>(false)
    private let isStopped = Atomic<Bool>(false)
    private let sleeper = Sleeper()

    /// Returns nil if neither ``NodeConfiguration/memoryLimitBytes`` nor a control group sets a limit.
    init?(limitBytes: Int?, _ registry: GroupRegistry) {
        guard let limit = ResidentMemory.nodeLimitBytes(configured: limitBytes) else { return nil }
        self.limitBytes = limit
        self.registry = registry
    }

    /// True while the node refuses new updates.
    var isAtLimit: Bool { isFull.load(ordering: .relaxed) }

    /// Samples until ``stop()``, on a thread: the tasks that fill the memory may occupy all of Swift's pool.
    func start() throws(LockstepError) {
        registry.memoryLimitBytes.store(limitBytes, ordering: .relaxed)
        registry.pollers.log?.store.limitSharedReads(toBytes: limitBytes / 16)
        do {
            _ = try BlockingThread(name: "lockstep-memory") { self.run() }
        } catch {
            throw LockstepError(.unsupportedHost, error.description, cause: error)
        }
    }

    func stop() {
        isStopped.store(true, ordering: .sequentiallyConsistent)
        sleeper.wake()
    }

    /// The bytes below which a node that was at its limit accepts updates again.
    private var resumeBytes: Int { limitBytes - limitBytes / 20 }

    private func run() {
        // Removing scattered entries frees no whole page, but new entries can take their places. These gaps count as free. Their
        // share is limited, because larger entries would not fit into them.
        var allocatedAtLimit: Int?
        var gapBytes = 0
        var nextTrim = now()
        while true {
            let wakes = sleeper.wakes
            if isStopped.load(ordering: .sequentiallyConsistent) { return }
            if isAtLimit, allocatedAtLimit == nil { allocatedAtLimit = lockstep_heap_allocated_bytes() }
            if let allocatedAtLimit, now() >= nextTrim {
                nextTrim = Self.trimPeriod.deadline
                // Freed memory stays resident until the allocator returns it to the kernel.
                if isAtLimit { lockstep_trim_heap() }
                gapBytes = min(max(0, allocatedAtLimit - lockstep_heap_allocated_bytes()), limitBytes / 6)
            }
            if let bytes = ResidentMemory.usedBytes {
                if bytes < resumeBytes {
                    allocatedAtLimit = nil
                    gapBytes = 0
                }
                note(usedBytes: bytes - gapBytes)
            }
            sleeper.sleep(since: wakes, until: period.deadline)
        }
    }

    /// The time until the next sample. It shrinks with the spare memory, so that fast growth does not pass far beyond the limit.
    private var period: Duration {
        guard !isAtLimit else { return Self.periods.upperBound }
        let untilFull = Duration.milliseconds(registry.spareMemoryBytes.load(ordering: .relaxed) / Self.growthMax)
        return min(max(untilFull, Self.periods.lowerBound), Self.periods.upperBound)
    }

    /// Applies a sample to all groups.
    func note(usedBytes: Int) {
        registry.spareMemoryBytes.store(max(0, limitBytes - usedBytes), ordering: .relaxed)
        let wasAtLimit = isAtLimit
        isFull.store(usedBytes >= (wasAtLimit ? resumeBytes : limitBytes), ordering: .relaxed)
        guard isAtLimit || wasAtLimit else { return }
        if isAtLimit != wasAtLimit {
            registry.logger.warning(
                isAtLimit ? "this node refuses updates: it is at its memory limit" : "this node accepts updates again",
                metadata: ["bytes": "\(usedBytes)", "limit": "\(limitBytes)"])
        }
        let refusal = LockstepError(
            .overloaded,
            """
            The node "\(registry.view.me.name)" uses \(usedBytes) bytes of memory; its limit is \(limitBytes). Remove state with \
            an update of `allowedAtMemoryLimit`, or restart the node with a higher `memoryLimitBytes`. If you have removed \
            state already, a restart frees the gaps that it has left.
            """)
        registry.refuseGrowth { $0.memory = isAtLimit ? refusal : nil }
    }
}
