/// An alarm that runs a closure at the earliest of some deadlines, so that many waits need only one timer.
///
/// The alarm is not thread-safe. Keep it under the lock that protects the waits.
@_documentation(visibility: internal)
public struct DeadlineAlarm: Sendable {
    private var pending: (deadline: Int64, task: Task<Void, any Error>)?

    /// Creates an alarm that is not set.
    public init() {}

    /// Makes sure that `ring` runs by a deadline of ``LocalClock``. It does nothing if the alarm is set to an earlier time.
    ///
    /// `ring` should call ``clear()``, end the waits that are due, and then set the next deadline.
    public mutating func set(by deadline: Int64, _ ring: @autoclosure () -> @Sendable () -> Void) {
        let pendingDeadline = pending?.deadline ?? .max
        guard deadline < pendingDeadline else { return }
        clear()
        let task = Task { [ring = ring()] in
            try await sleep(for: .nanoseconds(max(0, deadline - now())))
            ring()
        }
        pending = (deadline, task)
    }

    /// Cancels the alarm.
    public mutating func clear() { pending.take()?.task.cancel() }
}
