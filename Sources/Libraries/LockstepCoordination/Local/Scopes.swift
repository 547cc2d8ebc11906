import Lockstep
import Synchronization

/// The tasks that run under this process's holds. All are cancelled when the holds may have passed to another process.
final class Scopes: Sendable {
    /// The time that this process may be out of touch: less than the cluster keeps a silent process's holds.
    private let holdTimeout: Duration
    private let timeSinceLeaseExpired: @Sendable () -> Duration
    private let state = Mutex(State())

    fileprivate struct State {
        var cancellations: [UInt64: @Sendable () -> Void] = [:]
        var isWatching = false
        /// The number of running bodies, including cancelled ones.
        var runningCount = 0
        var hasEnded = false
        var exclusionCount = 0
    }

    init(holdTimeout: Duration, timeSinceLeaseExpired: @escaping @Sendable () -> Duration) {
        self.holdTimeout = holdTimeout
        self.timeSinceLeaseExpired = timeSinceLeaseExpired
    }

    /// The number of times that this process was found to be out of the cluster. A grant is valid only until the next time.
    var exclusionCount: Int { state.withLock { $0.exclusionCount } }

    /// True once the node has begun to leave.
    var hasEnded: Bool { state.withLock { $0.hasEnded } }

    /// Cancels all scopes, and the scopes of earlier grants that have not begun yet.
    func noteExclusion() {
        state.withLock { $0.exclusionCount += 1 }
        cancelAll()
    }

    /// Runs a closure for as long as this process holds a grant.
    ///
    /// - Throws: The error of `body`, or `LockstepError.Code.lost` if the hold may have passed to another
    ///   process. In that case `body` was cancelled, unless it had ended.
    func run<Value>(
        _ grant: Grant, of key: String, isolation: isolated (any Actor)? = #isolation,
        _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        let outcome = await LentClosure.run(body, in: isolation) { begin(grant, $0) }
        guard end(grant.ticket) else { throw LockstepError.lost(key) }
        return try outcome.get()
    }

    private func begin(_ grant: Grant, _ cancel: @escaping @Sendable () -> Void) {
        let (mustWatch, isValid) = state.withLock { state in
            let isValid = !state.hasEnded && state.exclusionCount == grant.exclusionCount
            if isValid { state.cancellations[grant.ticket.number] = cancel }
            state.runningCount += 1
            defer { state.isWatching = true }
            return (!state.isWatching, isValid)
        }
        if mustWatch { Task { try await watch() } }
        if !isValid { cancel() }
    }

    /// Ends a scope; false if its hold may be lost. Checks `isLost` too, since a stopped process cannot watch.
    private func end(_ ticket: Ticket) -> Bool {
        let isKnown = state.withLock { state in
            state.runningCount -= 1
            return state.cancellations.removeValue(forKey: ticket.number) != nil
        }
        return isKnown && !isLost
    }

    /// True if this process's holds may have passed to another process.
    var isLost: Bool { timeSinceLeaseExpired() >= holdTimeout }

    /// True if no view can exist without this process.
    var isInTouch: Bool { timeSinceLeaseExpired() == .zero }

    /// Returns when another process may hold the tickets of this one.
    func waitUntilLost() async throws {
        while case let left = holdTimeout - timeSinceLeaseExpired(), left > .zero {
            try await LocalClock.sleep(for: left)
        }
    }

    /// Checks that this process is in touch with the cluster, while any body runs.
    private func watch() async throws {
        while !state.withLock({ $0.stopsWatching() }) {
            let left = holdTimeout - timeSinceLeaseExpired()
            if left > .zero { try await LocalClock.sleep(for: left) } else { cancelAll() }
        }
    }

    /// Cancels everything, now and later, and returns when nothing runs any more, or after ``holdTimeout``.
    func end() async {
        state.withLock { $0.hasEnded = true }
        cancelAll()
        let pause = Duration.milliseconds(2)
        var waited = Duration.zero
        while waited < holdTimeout, state.withLock({ $0.runningCount > 0 }) {
            // Only a cancellation ends the pause early, and the node should then leave sooner.
            try? await LocalClock.sleep(for: pause)
            waited += pause
        }
    }

    /// Cancels all scopes, because their holds may have passed to another process.
    func cancelAll() {
        let cancellations = state.withLock { state in
            defer { state.cancellations = [:] }
            return state.cancellations
        }
        for (_, cancel) in cancellations.sorted(by: { $0.key < $1.key }) { cancel() }
    }
}

extension Scopes.State {
    /// Returns true if no body runs; the next body to begin then restarts the watch.
    fileprivate mutating func stopsWatching() -> Bool {
        isWatching = !cancellations.isEmpty
        return !isWatching
    }
}
