import CLockstep
import Synchronization

/// Tells whether an update may have copied a large standard collection, because another thread has held the state meanwhile.
struct CopyWatch {
    /// The time until which the last capture was held, on the coarse monotonic clock.
    private final class Holding: Sendable {
        let end = Atomic<Int64>(.max)
    }

    private final class Token: Sendable {
        let holding = Holding()

        deinit { holding.end.store(lockstep_monotonic_coarse_ns(), ordering: .relaxed) }
    }

    private var last: (holding: Holding, fix: String)?

    /// Watches a state that has just been captured.
    mutating func watch(_ state: inout CapturedState) {
        guard case let fixes = state.largeProperties, !fixes.isEmpty else { return }
        let token = Token()
        state.token = token
        last = (token.holding, fixes.joined(separator: "; "))
    }

    /// Returns the fix if a capture was held during the last `nanoseconds`.
    func fix(within nanoseconds: Int64) -> String? {
        guard let last, last.holding.end.load(ordering: .relaxed) >= lockstep_monotonic_coarse_ns() - nanoseconds else {
            return nil
        }
        return last.fix
    }
}
