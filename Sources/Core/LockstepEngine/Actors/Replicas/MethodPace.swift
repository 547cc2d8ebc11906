import LockstepProtocol

/// The methods of a replica that have proved to be short.
///
/// A task that waits for a call may run the messages delivered meanwhile, in place of the poller (``LoopLock``). It is
/// on a thread of Swift's pool then, of which there are as many as cores: a method that blocks there would keep other
/// tasks from running, also the one that it waits for. So a method runs there only after it was short on the poller
/// several times in a row.
struct MethodPace {
    /// The longest run that is short, in nanoseconds: about the time to wake the poller and to be woken by it.
    static let limit: Int64 = 100_000
    private static let runsMin = 3

    /// The number of short runs of each method since its last long run.
    private var shortRuns: [UInt32: Int] = [:]
    /// The short method that was asked for last: most are asked for many times in a row.
    private var last: UInt32?
    /// The method that a task could not run, and whose next run on the poller is to be measured.
    private var wanted: UInt32?

    /// True if a method may run on any thread. If not, its next run is measured.
    mutating func isShort(_ method: UInt32) -> Bool {
        if method == last { return true }
        guard shortRuns[method, default: 0] >= Self.runsMin else {
            wanted = method
            return false
        }
        last = method
        return true
    }

    /// The time on the monotonic clock if a run that begins now is to be measured; nil if not.
    @inline(__always)
    func begin(_ method: UInt32) -> Int64? { wanted == method ? now() : nil }

    /// Notes that a measured run has ended.
    mutating func end(_ method: UInt32, begunAt start: Int64) {
        wanted = nil
        if now() - start > Self.limit { forget(method) } else { shortRuns[method, default: 0] += 1 }
    }

    /// Notes that a method took long.
    mutating func forget(_ method: UInt32) {
        shortRuns[method] = nil
        last = nil
    }
}
