import Synchronization

/// The times that replicas have spent on one update, as the members of a cluster tell each other: a member that is slow
/// where all are slow is not stuck.
///
/// The group does not matter: two members may run the slow updates of two groups in opposite orders.
package final class StallBoard: Sendable {
    /// The longest recent update of this node, and the time until which another member may still be at it.
    private let own = Mutex((duration: Duration.zero, until: Int64(0)))
    private let others = Mutex<[UInt64: UInt64]>([:])

    /// The duration of this node's longest recent update in milliseconds, as members tell it; 0 if none took long.
    package var word: UInt64 {
        UInt64(clamping: own.withLock { $0.until > 0 && now() <= $0.until ? $0.duration.nanoseconds : 0 } / 1_000_000)
    }

    /// Notes that a poller of this node has spent `duration` on one update.
    package func note(_ duration: Duration) {
        own.withLock { own in
            guard duration >= own.duration || now() > own.until else { return }
            own = (duration, (duration * StallVerdict.slowness).deadline)
        }
    }

    /// Notes the ``word`` of each other member, by incarnation.
    package func note(others words: [UInt64: UInt64]) { others.withLock { $0 = words } }

    /// Returns the duration of a member's longest recent update.
    package func stall(of member: UInt64) -> Duration {
        .milliseconds(UInt32(clamping: others.withLock { $0[member] ?? 0 }))
    }
}

/// The decision whether a member leaves its cluster, because its thread has been at one step for long.
package enum StallVerdict {
    /// The other replicas show that the step can be passed.
    case leaves
    /// The other replicas take as long, or have not reached the update.
    case stays

    /// A canary runs an update before the others, so their times prove nothing. It gives up after this many stall
    /// timeouts, and the others go on without the update.
    private static let canaryStallTimeouts = 6
    /// The factor by which a member may take longer than another replica.
    static let slowness = 3

    /// - Parameters:
    ///   - duration: How long the thread has been at the step.
    ///   - limit: ``NodeConfiguration/stallTimeout``.
    ///   - others: How long each other replica of the group is or was at an update; nil if the step is no part of a group.
    ///   - isAhead: True if the other replicas wait for this one to run an update.
    ///   - isOwn: True if the step is a query or a direct method, which only this replica runs. Then one other replica that is well
    ///     is enough: members that hang at the same time must not excuse each other.
    package init(after duration: Duration, limit: Duration, others: [Duration]?, isAhead: Bool, isOwn: Bool) {
        guard let others else {
            self = .leaves
            return
        }
        guard let slowest = isOwn ? others.min() : others.max() else {
            self = .stays
            return
        }
        let timeout = isAhead ? limit * Self.canaryStallTimeouts : limit + slowest * Self.slowness
        self = duration >= timeout ? .leaves : .stays
    }
}
