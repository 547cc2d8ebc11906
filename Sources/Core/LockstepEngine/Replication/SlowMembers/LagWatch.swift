/// Tracks which members have received less than others, and since when.
struct LagWatch {
    /// A member behind the others.
    struct Lag {
        /// The member's position in the group.
        let member: Int
        let positions: UInt64
        let nanoseconds: Int64
        /// The time for which the member has been behind without any progress, in nanoseconds.
        let standstill: Int64
    }

    /// The position that a lagging member has to reach, and when its lag was noticed.
    private struct Goal {
        let position: UInt64
        let since: Int64
        var movedAt: Int64
    }

    /// The least time between two checks, in nanoseconds, since one is tried after each sleep.
    private static let interval: Int64 = 1_000_000

    private var received: [UInt64] = []
    private var goals: [Goal?] = []
    private var notedAt: Int64 = .min

    /// Returns true if `interval` has passed since the last check.
    func isDue(at now: Int64) -> Bool { now >= notedAt &+ Self.interval }

    /// Records how far each member has received. A member that has reached its last goal does not count as slow.
    mutating func note(_ received: [UInt64], at now: Int64) {
        let most = received.max() ?? 0
        if goals.count != received.count { goals = received.map { _ in nil } }
        for member in received.indices {
            if received[member] == most {
                goals[member] = nil
            } else if goals[member].map({ received[member] >= $0.position }) ?? true {
                goals[member] = Goal(position: most, since: now, movedAt: now)
            } else if received[member] != self.received[member] {
                goals[member]?.movedAt = now
            }
        }
        self.received = received
        notedAt = now
    }

    /// Returns the members that lag, the furthest behind first.
    func lags(at now: Int64) -> [Lag] {
        let most = received.max() ?? 0
        return goals.enumerated()
            .compactMap { member, goal in
                goal.map {
                    Lag(
                        member: member, positions: most - received[member], nanoseconds: now - $0.since,
                        standstill: now - $0.movedAt)
                }
            }
            .sorted { $0.positions > $1.positions }
    }
}
