import Synchronization

/// The limits of the time for which a view waits, so that further groups of this node can share it.
package final class ViewWaitLimits: Sendable {
    private struct State {
        var callsInProgress = 0
        /// The time at which the last call of `host` ended.
        var lastCall: Int64 = 0
        /// The time without a call of `host` after which the program is taken to wait for one of its groups.
        var pause: Duration
    }

    /// The longest wait for a view.
    private let limit: Duration
    /// The least pause, and the time between two checks for a pause.
    private let step: Duration
    private let state: Mutex<State>

    /// Creates limits that leave most of `callTimeout` to a call that waits for a replica.
    package init(callTimeout: Duration = .seconds(30)) {
        limit = min(.seconds(5), callTimeout / 4)
        let pause = min(Duration.milliseconds(250), callTimeout / 20)
        step = pause / 32
        state = Mutex(State(pause: pause))
    }

    package func beginHosting() { state.withLock { $0.callsInProgress += 1 } }

    package func endHosting() {
        state.withLock { state in
            state.callsInProgress -= 1
            state.lastCall = now()
        }
    }

    /// Returns when the program has paused in hosting its groups, or at the limit.
    func waitForPause() async throws {
        let deadline = limit.deadline
        repeat { try await sleep(for: step) } while now() < deadline && !takePause()
    }

    /// Returns at the limit.
    func waitForLimit() async throws { try await sleep(for: limit) }

    private func takePause() -> Bool {
        state.withLock { state in
            guard state.callsInProgress == 0, now() - state.lastCall >= state.pause.nanoseconds else { return false }
            // A program that calls each group before it hosts the next must not wait this long for every group.
            state.pause = max(step, state.pause / 2)
            return true
        }
    }
}
