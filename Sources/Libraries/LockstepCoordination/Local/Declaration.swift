@_spi(Services) import Lockstep
import Logging
import Synchronization

/// A member's introduction to the coordinator, which each incarnation makes before its first request.
final class Declaration: Sendable {
    private let coordinator: Coordinator.Handle
    private let grace: Duration
    private let earlierHolds: EarlierHolds
    /// The last incarnation that has sent its declaration.
    private let declaredBy = Mutex<UInt64?>(nil)
    private let opening = Mutex<Task<Void, any Error>?>(nil)

    init(_ coordinator: Coordinator.Handle, grace: Duration, earlierHolds: EarlierHolds) {
        self.coordinator = coordinator
        self.grace = grace
        self.earlierHolds = earlierHolds
    }

    deinit { opening.withLock { $0?.cancel() } }

    /// Sends the declaration, once in each incarnation. The member's requests follow it in the order.
    func send() async throws {
        guard let incarnation = coordinator.group.incarnation, declaredBy.withLock({ $0 != incarnation }) else {
            return
        }
        _ = try await coordinator.pipeline.declare(
            grace: grace, sessionLimit: earlierHolds.sessionLimit,
            opening: earlierHolds.remainingTime == .zero ? incarnation : nil)
        declaredBy.withLock { $0 = incarnation }
    }

    /// Begins to open the gates, as soon as this node is a member and the earlier holds have ended.
    ///
    /// - Parameter ended: An incarnation that is about to leave its cluster.
    func openGates(after ended: UInt64? = nil) {
        let task = Task { [coordinator, grace, earlierHolds] in
            while !coordinator.group.hasLeft {
                do {
                    if let incarnation = coordinator.group.incarnation, incarnation != ended {
                        return try await Self.open(coordinator, as: incarnation, grace: grace, after: earlierHolds)
                    }
                } catch let error as LockstepError where error.isTransient && error.code != .notReplica {
                    // The group has not begun, or this node is between two incarnations.
                }
                try await LocalClock.sleep(for: Coordination.retryPause)
            }
        }
        opening.withLock { exchange(&$0, with: task) }?.cancel()
    }

    private static func open(
        _ coordinator: Coordinator.Handle, as incarnation: UInt64, grace: Duration, after holds: EarlierHolds
    ) async throws {
        let wait = holds.remainingTime
        let isOpen = try await coordinator.declare(
            grace: grace, sessionLimit: holds.sessionLimit, opening: wait == .zero ? incarnation : nil)
        guard !isOpen else { return }
        coordinator.group.logger?.notice(
            "no lock is granted until the holds of an earlier cluster have ended",
            metadata: ["at most": "\(wait)"])
        try await holds.waitOut()
        _ = try await coordinator.declare(grace: grace, sessionLimit: holds.sessionLimit, opening: incarnation)
    }
}
