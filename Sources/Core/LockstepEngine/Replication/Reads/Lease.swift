import Synchronization

/// The time until which the other members do not go on without this one. The membership's thread publishes that time to
/// the other threads.
package final class Lease: Sendable {
    private let end = Atomic<Int64>(.min)
    /// The time at which the last lease expired or was given up: since then the others may have gone on.
    private let lastEnd = Atomic<Int64>(now())
    /// True if the poller waits for the lease to begin again.
    private let isAwaited = Atomic<Bool>(false)

    /// Sets the end of the lease on the monotonic clock: `.min` for no lease, `.max` if there is no other member.
    /// Returns true if the lease holds and a poller waits for it.
    package func set(until end: Int64) -> Bool {
        let before = self.end.load(ordering: .relaxed)
        if end == .min, before != .min { lastEnd.store(min(before, now()), ordering: .relaxed) }
        self.end.store(end, ordering: .sequentiallyConsistent)
        guard isAwaited.load(ordering: .sequentiallyConsistent), now() < end else { return false }
        isAwaited.store(false, ordering: .relaxed)
        return true
    }

    /// True if the lease lasts. A group that is wedged must not rely on it.
    package var holds: Bool { now() < end.load(ordering: .acquiring) }

    /// True if the lease holds; if not, ``set(until:)`` reports a waiting poller when the lease begins again.
    var holdsOrWakes: Bool {
        if holds { return true }
        isAwaited.store(true, ordering: .sequentiallyConsistent)
        // The lease may have been renewed meanwhile.
        return now() < end.load(ordering: .sequentiallyConsistent)
    }

    /// The time for which there may have been a view without this member, in nanoseconds.
    package var age: Int64 {
        let end = end.load(ordering: .acquiring)
        return max(0, now() - (end == .min ? lastEnd.load(ordering: .relaxed) : end))
    }
}
