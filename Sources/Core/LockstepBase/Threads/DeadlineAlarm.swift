/// Runs a closure at the earliest of some deadlines. Its owner keeps it under a lock.
package struct DeadlineAlarm: Sendable {
    private var pending: (deadline: Int64, task: Task<Void, any Error>)?

    package init() {}

    /// Makes sure that `ring` runs by `deadline`. It should call ``clear()``, and then set the next deadline.
    package mutating func set(by deadline: Int64, _ ring: @autoclosure () -> @Sendable () -> Void) {
        let pendingDeadline = pending?.deadline ?? .max
        guard deadline < pendingDeadline else { return }
        clear()
        let task = Task { [ring = ring()] in
            try await sleep(for: .nanoseconds(max(0, deadline - now())))
            ring()
        }
        pending = (deadline, task)
    }

    package mutating func clear() { pending.take()?.task.cancel() }
}
