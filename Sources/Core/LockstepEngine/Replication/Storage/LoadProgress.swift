import CLockstep
import Synchronization

/// The progress of a replica in loading a snapshot and the entries after it.
package final class LoadProgress: Sendable {
    /// The number of times that a load gives free memory back to the kernel, and the fewest bytes between two of these times.
    private static let trimsMax = 16
    private static let trimBytesMin = 4 << 20

    private let began = now()
    private let total: Int
    private let done = Atomic<Int>(0)
    /// Returns true if the replica was given up. The load must then stop, because it keeps the data directory locked.
    let isAbandoned: @Sendable () -> Bool

    init(of bytes: Int, isAbandoned: @escaping @Sendable () -> Bool) {
        total = max(bytes, 1)
        self.isAbandoned = isAbandoned
    }

    func add(_ bytes: Int) {
        let (before, after) = done.add(bytes, ordering: .relaxed)
        let step = max(total / Self.trimsMax, Self.trimBytesMin)
        // The former replica and the values that a replay replaces are in the allocator's arenas of other threads, which this load cannot use.
        if after / step > before / step { lockstep_trim_heap() }
    }

    var status: GroupStatus.Load {
        GroupStatus.Load(
            bytes: total, fraction: min(1, Double(done.load(ordering: .relaxed)) / Double(total)),
            duration: .nanoseconds(now() - began))
    }
}
