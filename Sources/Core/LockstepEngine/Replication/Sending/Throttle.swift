import Synchronization

/// Delays a node's new calls of a group while the group's outbox is long, so that its calls of other groups keep up.
///
/// An outbox that does not shrink has a target that is down. Delaying calls would then stop this group too, so the throttle opens.
package final class Throttle: Sendable {
    /// The number of calls in the outbox from which new calls wait, until half of them are left.
    static let callsMax = 8192
    private static let tick = Duration.milliseconds(10)
    /// The number of ticks without progress after which the throttle opens.
    private static let idleTicksMax = 25

    private struct State {
        /// Answered at each tick, and when the throttle opens; nil while it is open.
        var gate: PendingReply?
        var progress: UInt64 = 0
        var idleTicks = 0
        /// The fewest calls that a finished call has left since the throttle closed.
        var fewestCalls = Int.max
        /// The number of calls from which progress closes the throttle again, after it has opened for lack of progress.
        var retryCalls = 0
        var isTicking = false
    }

    private let closed = Atomic<Bool>(false)
    private let state = Mutex(State())

    package var isClosed: Bool { closed.load(ordering: .relaxed) }

    /// Follows the outbox.
    ///
    /// - Parameter progress: A number that changes whenever a call leaves the outbox.
    func note(calls: Int, progress: UInt64) {
        let (passed, startsTicking) = state.withLock { state -> (PendingReply?, Bool) in
            if exchange(&state.progress, with: progress) != progress {
                // The calls for healthy targets come and go. Only an outbox that shrinks shows that the backlog's target is up.
                let isShrinking = calls < state.fewestCalls
                let isRetryDue = state.gate == nil && calls >= state.retryCalls
                if isShrinking || isRetryDue { state.idleTicks = 0 }
                state.fewestCalls = min(state.fewestCalls, calls)
            }
            if state.gate != nil { state.retryCalls = calls + Self.callsMax }
            if calls <= Self.callsMax / 2 { return (open(&state), false) }
            guard state.gate == nil, calls >= Self.callsMax, state.idleTicks < Self.idleTicksMax else {
                return (nil, false)
            }
            state.gate = PendingReply(onCancel: .waitsOn)
            state.fewestCalls = .max
            state.retryCalls = calls + Self.callsMax
            closed.store(true, ordering: .relaxed)
            return (nil, !exchange(&state.isTicking, with: true))
        }
        passed?.succeed(())
        if startsTicking { Task { repeat { try await sleep(for: Self.tick) } while goesOn() } }
    }

    private func open(_ state: inout State) -> PendingReply? {
        closed.store(false, ordering: .relaxed)
        return state.gate.take()
    }

    /// Lets the waiting tasks check their deadlines. Returns false if the throttle is open now.
    private func goesOn() -> Bool {
        let (passed, isTicking) = state.withLock { state in
            state.idleTicks += 1
            state.isTicking = state.gate != nil && state.idleTicks < Self.idleTicksMax
            let passed = state.isTicking ? exchange(&state.gate, with: PendingReply(onCancel: .waitsOn)) : open(&state)
            return (passed, state.isTicking)
        }
        passed?.succeed(())
        return isTicking
    }

    /// Returns when the throttle is open.
    package nonisolated(nonsending) func pass(by deadline: Int64, in group: GroupID) async throws {
        while isClosed, let gate = state.withLock(\.gate) {
            try Task.checkCancellation()
            guard now() < deadline else {
                throw LockstepError(
                    .overloaded,
                    "The call did not run, because \"\(group)\" calls other groups faster than they answer. Make fewer calls at once."
                )
            }
            try await gate.value(as: Void.self)
        }
    }
}
