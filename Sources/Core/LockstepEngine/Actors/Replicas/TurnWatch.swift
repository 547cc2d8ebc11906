import CLockstep

/// Notices updates that keep a poller from everything else.
struct TurnWatch {
    /// The duration above which an update is slow. The clock is coarse, so it may be a few milliseconds more.
    private static let limit: Int64 = 5_000_000

    /// The time at which the last update has begun or ended, and the duration of the last update, in nanoseconds.
    private(set) var last: Int64 = 0
    private(set) var duration: Int64 = 0

    /// Notes that an update begins.
    mutating func begin() { last = lockstep_monotonic_coarse_ns() }

    /// True if the update that has just ended took long. Reading it starts the timing of the next update.
    var isSlow: Bool {
        mutating get {
            let now = lockstep_monotonic_coarse_ns()
            duration = now - last
            last = now
            return duration > Self.limit
        }
    }
}
