/// The monotonic clock of this process, in nanoseconds from an arbitrary start.
///
/// Use it for timeouts and deadlines outside replicated actors. It differs on each replica, so an update must use
/// `context.now` instead. A deadline is a reading of this clock:
///
/// ```swift
/// let deadline = Duration.seconds(5).deadline
/// while try await !shop.isOpen(), LocalClock.now < deadline {
///     try await LocalClock.sleep(for: .milliseconds(20))
/// }
/// ```
///
/// Lockstep's own timeouts use this clock, and its simulations replace it.
@_documentation(visibility: internal)
public enum LocalClock {
    /// The present reading of the clock.
    public static var now: Int64 { LockstepThreads.now() }

    /// Returns the deadline after a time that begins now, or up to 10 milliseconds later.
    ///
    /// It is cheaper than `Duration.deadline`, and suits a timeout that is set for each call and seldom reached.
    public static func coarseDeadline(after time: Duration) -> Int64 {
        LockstepThreads.coarseDeadline(after: time.nanoseconds)
    }

    /// Suspends the task for a time. Unlike `Task.sleep(for:)`, it accepts any duration without trapping.
    ///
    /// - Throws: `CancellationError` as soon as the task is cancelled.
    public static func sleep(for duration: Duration) async throws { try await LockstepThreads.sleep(for: duration) }

    /// Suspends the task until the clock reaches the next multiple of a period, and returns false as soon as the task is cancelled.
    ///
    /// Use it for periodic work. All such work then shares the wake-ups of an idle process, which cost more than the work itself.
    ///
    /// - Parameter period: A positive time, best a second divided or multiplied by a power of two.
    public static func tick(every period: Duration) async -> Bool {
        await sleepUnlessCancelled(for: .nanoseconds(nextTick(every: period) - now))
    }

    /// Returns the next multiple of a positive period, as a reading of the clock.
    public static func nextTick(every period: Duration) -> Int64 {
        let present = now
        return present.deadline(after: period.nanoseconds - present % period.nanoseconds)
    }
}
