@_spi(Services) import Lockstep
import Synchronization

/// The tasks that run under this process's holds. All are cancelled when the holds may have passed to another process.
///
/// A thread of its own watches the time, and each cancellation has a thread too. So neither a blocked executor nor a slow
/// cancellation handler delays the end of a hold.
final class Scopes: Holder, LeaveAware {
    /// The longest pause of the watching thread. The thread ends within this time after the last body.
    private static let pauseMax = Duration.milliseconds(100)

    private let cluster: String?
    /// The time that this process may be out of touch: less than the cluster keeps a silent process's holds.
    private let holdTimeout: Duration
    private let timeSinceConfirmed: @Sendable () -> Duration
    private let state = Mutex(State())

    /// A body that runs.
    private enum Scope {
        case holds(cancel: @Sendable () -> Void)
        /// The body was cancelled. The cluster may pass its hold on at the deadline, even if it has not ended.
        case cancelled(deadline: Int64)
    }

    private struct State {
        var scopes: [UInt64: Scope] = [:]
        var isWatching = false
        var hasEnded = false
        var exclusionCount = 0
        var afterEachIncarnation: (@Sendable () -> Void)?
    }

    init(in cluster: String?, holdTimeout: Duration, timeSinceConfirmed: @escaping @Sendable () -> Duration) {
        self.cluster = cluster
        self.holdTimeout = holdTimeout
        self.timeSinceConfirmed = timeSinceConfirmed
    }

    /// The number of times that this process was found to be out of the cluster. A grant is valid only until the next time.
    var exclusionCount: Int { state.withLock { $0.exclusionCount } }

    /// True once the node has begun to leave.
    var hasEnded: Bool { state.withLock { $0.hasEnded } }

    /// True if this process's holds may have passed to another process.
    var isLost: Bool { timeSinceConfirmed() >= holdTimeout }

    var isEnding: Bool {
        let time = LocalClock.now
        return state.withLock { state in
            state.scopes.values.contains { if case .cancelled(let deadline) = $0 { time < deadline } else { false } }
        }
    }

    /// Calls `body` whenever an incarnation of this node ends its holds. It must not block.
    func afterEachIncarnation(_ body: @escaping @Sendable () -> Void) {
        state.withLock { $0.afterEachIncarnation = body }
    }

    func cancelAll() {
        noteExclusion()
        state.withLock(\.afterEachIncarnation)?()
    }

    /// Cancels all scopes, and refuses the earlier grants whose scopes have not begun yet.
    func noteExclusion() {
        state.withLock { $0.exclusionCount += 1 }
        cancelRunning()
    }

    private func cancelRunning() {
        let deadline = holdTimeout.deadline
        let cancellations = state.withLock { state in
            var cancellations: [@Sendable () -> Void] = []
            for case (let ticket, .holds(let cancel)) in state.scopes.sorted(by: { $0.key < $1.key }) {
                state.scopes[ticket] = .cancelled(deadline: deadline)
                cancellations.append(cancel)
            }
            return cancellations
        }
        cancellations.forEach(HoldWatch.detach)
    }

    /// Runs a closure for as long as this process holds a grant.
    ///
    /// - Throws: The error of `body`, or `LockstepError.Code.lost` if the hold may have passed to another
    ///   process. In that case `body` was cancelled, unless it had ended or has not run.
    func run<Value>(
        _ grant: Grant, of key: String, isolation: isolated (any Actor)? = #isolation,
        _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        let cancellation = Cancellation()
        guard try begin(grant, cancellation.cancel) else { throw LockstepError.lost(key) }
        let outcome = await LentClosure.run(body, in: isolation, cancelledBy: cancellation)
        guard end(grant.ticket) else { throw LockstepError.lost(key) }
        return try outcome.get()
    }

    /// Begins a scope; false if its hold may be lost already.
    private func begin(_ grant: Grant, _ cancel: @escaping @Sendable () -> Void) throws -> Bool {
        try state.withLock { state in
            guard !state.hasEnded, state.exclusionCount == grant.exclusionCount, !isLost else { return false }
            if !state.isWatching {
                try HoldWatch.start(in: cluster, holdTimeout: holdTimeout, watch)
                state.isWatching = true
            }
            state.scopes[grant.ticket.number] = .holds(cancel: cancel)
            return true
        }
    }

    /// Ends a scope; false if its hold may be lost. Checks `isLost` too, since a stopped process cannot watch.
    private func end(_ ticket: Ticket) -> Bool {
        guard case .holds? = state.withLock({ $0.scopes.removeValue(forKey: ticket.number) }) else { return false }
        return !isLost
    }

    /// Cancels all scopes if the holds are lost. Returns the time until the next check; nil if no body runs.
    private func watch() -> Duration? {
        let left = holdTimeout - timeSinceConfirmed()
        if left <= .zero { cancelRunning() }
        let isWatching = state.withLock { state in
            state.isWatching = !state.scopes.isEmpty
            return state.isWatching
        }
        guard isWatching else { return nil }
        return left > .zero ? min(left, Self.pauseMax) : min(holdTimeout, Self.pauseMax)
    }

    /// Returns when another process may hold the tickets of this one.
    func waitUntilLost() async throws {
        while case let left = holdTimeout - timeSinceConfirmed(), left > .zero {
            try await LocalClock.sleep(for: left)
        }
    }

    /// Cancels everything, now and later, and returns when nothing runs any more, or after ``holdTimeout``.
    func prepareToLeave() async {
        state.withLock { $0.hasEnded = true }
        cancelRunning()
        // Only a cancellation ends the pause early, and the node should then leave sooner.
        while isEnding, (try? await LocalClock.sleep(for: .milliseconds(2))) != nil {}
    }
}
