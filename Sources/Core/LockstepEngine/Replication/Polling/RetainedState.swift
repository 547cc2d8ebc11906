import LockstepProtocol
import Synchronization

/// The things that a node keeps in memory from one incarnation to the next.
package final class RetainedState: Sendable {
    private struct State {
        var voters: Voters?
        var copies: [GroupID: RetainedCopy] = [:]
        var observed: [GroupID: CopySummary] = [:]
        var capturesLeft = 0
        var holders: [WeakHolder] = []
    }

    private struct WeakHolder {
        weak var holder: (any Holder)?
    }

    private let state = Mutex(State())

    package init() {}

    /// The voters of the node's last view; nil on one host, and before the first view.
    package var voters: Voters? {
        get { state.withLock(\.voters) }
        set { state.withLock { $0.voters = newValue } }
    }

    /// The code that runs under the node's holds.
    var holders: [any Holder] { state.withLock { $0.holders.compactMap(\.holder) } }

    func add(_ holder: any Holder) { state.withLock { $0.holders.append(WeakHolder(holder: holder)) } }

    // MARK: - Copies

    /// The copy of a group in memory that an earlier incarnation has left.
    subscript(group: GroupID) -> RetainedCopy? {
        get { state.withLock { $0.copies[group] } }
        set {
            let previous = state.withLock { exchange(&$0.copies[group], with: newValue) }
            // Freeing a large state takes long.
            guard previous?.snapshot != nil else { return }
            BlockingThread.run(named: "lockstep-state") { withExtendedLifetime(previous) {} }
        }
    }

    /// The groups in memory of earlier clusters, as a witness has seen them. A witness hosts no group, and so has no copy.
    var observed: [GroupID: CopySummary] {
        get { state.withLock(\.observed) }
        set { state.withLock { $0.observed = newValue } }
    }

    /// Notes that a copy is being captured on another thread. Returns the closure that notes the end of that work.
    func beginCapture() -> @Sendable () -> Void {
        state.withLock { $0.capturesLeft += 1 }
        return { [self] in state.withLock { $0.capturesLeft -= 1 } }
    }

    /// Returns when all copies of an incarnation are captured, or at a deadline. A replica that is stuck leaves no copy.
    package func waitForCaptures(until deadline: Int64, unless isInVain: () -> Bool = { false }) async {
        while state.withLock({ $0.capturesLeft > 0 }), now() < deadline, !isInVain() {
            guard await sleepUnlessCancelled(for: .milliseconds(1)) else { return }
        }
    }
}
