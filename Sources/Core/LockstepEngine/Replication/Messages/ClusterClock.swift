import CLockstep
import Synchronization

/// The time with which a node stamps updates and view changes: its wall clock, unless the clocks of most members disagree.
///
/// The time is the monotonic clock plus an offset, which only the membership changes. So a step of the wall clock
/// reaches no stamp before it has been compared, and a stamp costs one reading of a clock. Replicas take the stamp from
/// the message, so they need not agree on any clock.
package final class ClusterClock: Sendable {
    private let offset = Atomic<Int64>(lockstep_realtime_ns() - now())
    private let compared = Atomic<Bool>(true)

    /// False while a new member has yet to read the clocks of the other members.
    package var isCompared: Bool {
        get { compared.load(ordering: .acquiring) }
        set { compared.store(newValue, ordering: .releasing) }
    }

    /// The nanoseconds since the beginning of 1970.
    @inline(__always)
    package var nanoseconds: Int64 { now() &+ offset.load(ordering: .relaxed) }

    /// Sets the difference between this clock and the monotonic clock, in nanoseconds.
    package func set(offset: Int64) {
        // Every sender reads this cache line.
        if self.offset.load(ordering: .relaxed) != offset { self.offset.store(offset, ordering: .relaxed) }
    }

    /// Waits until the wall clock has been compared with the clocks of the other members, or until the deadline.
    func waitUntilCompared(deadline: Int64) async throws {
        while !isCompared, now() < deadline { try await sleep(for: .microseconds(200)) }
    }
}
