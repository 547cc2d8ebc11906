import CLockstep
import Glibc

/// The rules for how often a thread that shares its core lets others run before it parks, and when it parks at once:
/// arithmetic on times that the caller reads, in nanoseconds of the monotonic clock.
///
/// The awaited thread is often next in line on the same core, and then no thread has to be woken. (Three members on two
/// cores, 10 KB messages: twice the throughput of parking at once.) But if unrelated work has the core, a yield lasts
/// as long as the scheduler lets that work run, whereas a parked thread gets the core as soon as it is woken.
package struct YieldPolicy {
    /// The most yields before the thread parks; more did not help.
    static let yieldsMax = 20
    /// A longer wait means that unrelated work has the core. The other members of a group keep it for less time: they
    /// fill or read a ring.
    static let waitLimit: Int64 = 1_000_000
    /// The long waits in a row after which the thread parks without yielding for a while; afterwards, one is enough.
    static let longWaitsMax = 2
    /// The time without long waits after which the backoff is reset, in nanoseconds.
    static let undisturbedMin: Int64 = 20_000_000
    static let backoffMin: Int64 = 10_000_000
    static let backoffMax: Int64 = 400_000_000

    private var yieldsLeft = 0
    private var yieldsAgainAt: Int64 = .min
    private var longWaitsLeft = YieldPolicy.longWaitsMax
    private var undisturbedSince: Int64 = 0
    private var backoff = YieldPolicy.backoffMin

    package init() {}

    /// Records that there was work, so the thread may yield again before it parks.
    package mutating func noteWork() { yieldsLeft = Self.yieldsMax }

    /// Returns true if the thread should yield now and then report the duration; false if it should park.
    mutating func mayYield(at now: Int64) -> Bool {
        guard yieldsLeft > 0, now >= yieldsAgainAt else { return false }
        yieldsLeft -= 1
        return true
    }

    /// Records that the thread has yielded and runs again.
    mutating func note(wait: Int64, until now: Int64) {
        guard wait > Self.waitLimit else {
            longWaitsLeft = Self.longWaitsMax
            if now >= undisturbedSince + Self.undisturbedMin { backoff = Self.backoffMin }
            return
        }
        undisturbedSince = now
        longWaitsLeft -= 1
        guard longWaitsLeft == 0 else { return }
        longWaitsLeft = 1
        yieldsAgainAt = now + backoff
        undisturbedSince = yieldsAgainAt
        backoff = min(backoff * 2, Self.backoffMax)
    }
}

extension YieldPolicy {
    /// Lets others run on this core, if that may help. Returns false if the thread should park.
    package mutating func giveWay() -> Bool {
        let start = now()
        guard mayYield(at: start) else { return false }
        sched_yield()
        let end = now()
        note(wait: end - start, until: end)
        return true
    }

    /// Yields and checks a condition in turn, for some nanoseconds at most. Returns true if the condition has become true.
    @discardableResult
    package mutating func poll(for time: Int64, until isDone: () -> Bool) -> Bool {
        guard !lockstep_time_is_simulated() else { return false }
        let deadline = now() + time
        while now() < deadline {
            noteWork()
            guard giveWay() else { break }
            if isDone() { return true }
        }
        return false
    }
}
