import Lockstep

extension StreamLog.Handle {
    /// The first pause between two queries. It is short, because most rebalances take only a few updates.
    private static let firstPause = Duration.milliseconds(2)
    /// The longest pause between two queries, which is the most that polling adds to a phase of a rebalance.
    private static let pauseMax = Duration.milliseconds(100)

    /// Joins a group, and returns the group as the member sees it when the rebalance has begun a generation.
    package func joinAndWait(_ group: String, as member: ConsumerGroup.Member) async throws -> ConsumerGroup {
        while true {
            let joined = try await join(group, as: member)
            do {
                return try await Self.poll { try await answer(to: joined) }
            } catch StreamError.rebalancing {
                // The next rebalance has begun before this member has seen the generation. Some clients fail at this error.
            }
        }
    }

    /// Returns a member's assignment, as soon as the leader has brought the assignments of all members.
    package func syncAndWait(_ membership: ConsumerGroup.Membership, _ assignments: [String: [UInt8]]) async throws
        -> [UInt8]
    {
        try await sync(membership, assignments)
        return try await Self.poll { try await assignment(of: membership) }
    }

    /// Repeats a query until it has a result. The timers of the group end each phase of a rebalance.
    private static func poll<Value>(_ query: () async throws -> Value?) async throws -> Value {
        var pause = firstPause
        while true {
            if let value = try await query() { return value }
            try await Task.sleep(for: pause)
            pause = min(pause * 2, pauseMax)
        }
    }
}
