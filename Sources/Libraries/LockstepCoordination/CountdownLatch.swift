import Lockstep

/// Opens when something has happened a number of times, and stays open.
///
/// ```swift
/// let latch = try coordination.countdownLatch("loaded", count: 3)
/// try await latch.countDown()     // each of three, when it is done
/// try await latch.wait()          // any task
/// ```
public struct CountdownLatch: Sendable {
    private let coordination: Coordination
    private let key: String
    private let count: Int

    init(_ coordination: Coordination, _ name: String, count: Int) throws {
        guard count > 0 else {
            throw LockstepError(.invalid, "The count of the latch \"\(name)\" is \(count); it must be 1 or more.")
        }
        self.coordination = coordination
        key = name
        self.count = count
    }

    /// Counts down, and returns the remaining count.
    ///
    /// - Throws: `LockstepError`. If the outcome is unknown, counting again may count twice.
    @discardableResult
    public func countDown(by steps: Int = 1) async throws -> Int {
        guard steps > 0 else {
            throw LockstepError(.invalid, "A latch cannot count down by \(steps); the step must be 1 or more.")
        }
        return max(0, count - (try await coordination.coordinator.count(key, by: steps)))
    }

    /// Waits until the latch is open.
    ///
    /// - Parameter timeout: How long to wait; nil for ever.
    /// - Throws: `LockstepError.Code.timedOut`; another `LockstepError`; or `CancellationError`.
    public func wait(timeout: Duration? = nil) async throws {
        let coordinator = coordination.coordinator
        let key = key
        _ = try await coordination.turn(at: key, within: timeout) { ticket in
            try await coordinator.attend(key, count: count, ticket: ticket)
        } withdraw: { ticket in
            try await coordinator.unattend(key, ticket: ticket)
        }
    }

    /// Closes the latch for all processes. It counts from the beginning, and takes no memory until then.
    public func reset() async throws { try await coordination.coordinator.forget(key) }
}

extension Coordination {
    /// The latch of a name.
    ///
    /// - Throws: `LockstepError.Code.invalid` for a count below one.
    public func countdownLatch(_ name: String, count: Int) throws -> CountdownLatch {
        try CountdownLatch(self, name, count: count)
    }
}
