import CLockstep

/// A replacement for the timers, the threads and the random numbers of this process, which a simulation provides.
package protocol Environment: AnyObject, Sendable {
    func sleep(for duration: Duration) async throws

    /// Runs work that may block on a thread of its own.
    func run(_ body: @escaping @Sendable () -> Void)

    func nextRandom() -> UInt64
}

/// The environment of the simulated process whose code runs on this thread; nil outside a simulation.
package var simulatedEnvironment: (any Environment)? {
    lockstep_simulated_process().flatMap {
        Unmanaged<AnyObject>.fromOpaque($0).takeUnretainedValue() as? any Environment
    }
}

/// The monotonic clock, in nanoseconds.
@inlinable package func now() -> Int64 { lockstep_monotonic_ns() }

/// Suspends the task for `duration`, by the monotonic clock.
///
/// - Throws: `CancellationError` as soon as the task is cancelled.
package func sleep(for duration: Duration) async throws {
    guard let process = simulatedEnvironment else {
        // Swift's clock traps on a time that it cannot represent.
        return try await Task.sleep(for: min(max(duration, .zero), .seconds(1 << 32)))
    }
    try await process.sleep(for: duration)
}

/// Sleeps, and returns false as soon as the task is cancelled.
@discardableResult
package func sleepUnlessCancelled(for duration: Duration) async -> Bool {
    // A cancellation is the only error.
    (try? await sleep(for: duration)) != nil
}

/// A number from the system, or from the seed of a simulation.
package func randomNumber() -> UInt64 { simulatedEnvironment?.nextRandom() ?? .random(in: .min ... .max) }

extension Duration {
    /// The duration in whole nanoseconds, or the nearest number that `Int64` can hold.
    public var nanoseconds: Int64 { Int64(clamping: attoseconds / 1_000_000_000) }

    /// The duration, limited to 292 years in both directions, so that a sum or a multiple of it cannot overflow.
    public var clamped: Duration { .nanoseconds(nanoseconds) }

    /// The reading of ``LocalClock`` at which a wait of this length ends, if the wait begins now. It cannot overflow.
    public var deadline: Int64 { now().deadline(after: nanoseconds) }
}

extension Int64 {
    /// Returns the reading of ``LocalClock`` that follows this reading by some nanoseconds; `Int64.max - 1` if that overflows.
    public func deadline(after nanoseconds: Int64) -> Int64 {
        // Callers subtract the present time from a deadline, which must not overflow either.
        let (sum, overflow) = addingReportingOverflow(Swift.max(nanoseconds, .min / 2))
        return overflow ? .max - 1 : sum
    }
}

/// Returns the monotonic time `nanoseconds` from now, or up to 10 milliseconds later: it reads a coarse clock, which
/// costs only a few nanoseconds.
package func coarseDeadline(after nanoseconds: Int64) -> Int64 {
    // The coarse clock may lag by this much: one tick of the slowest kernel.
    (lockstep_monotonic_coarse_ns() + 10_000_000).deadline(after: nanoseconds)
}
