import LockstepShards

extension Streams {
    package typealias Membership = ConsumerGroup.Membership

    /// The longest wait in a rebalance. The timeouts of the members usually end it much earlier.
    private static let rebalanceTimeMax = Duration.seconds(86_400)

    package func newMember(for client: String) async throws -> String { try await coordinator.newMember(for: client) }

    /// Joins a group, and returns the group as the member sees it when the rebalance has begun a generation.
    package func join(_ group: String, as joiner: ConsumerGroup.Member) async throws -> ConsumerGroup {
        var member = joiner
        while true {
            let joined = try await coordinator.join(group, as: member)
            member.isNew = nil
            do {
                return try await poll { try await coordinator.answer(to: joined) }
            } catch StreamError.rebalancing {
                // The next rebalance has begun before this member has seen the generation. Some clients fail at this error.
            }
        }
    }

    /// Returns a member's assignment, as soon as the leader has brought the assignments of all members.
    package func sync(_ membership: Membership, _ assignments: [String: [UInt8]]) async throws -> [UInt8] {
        try await coordinator.sync(membership, assignments)
        return try await poll { try await coordinator.assignment(of: membership) }
    }

    private func poll<Value>(_ query: () async throws -> Value?) async throws -> Value {
        var backoff = Backoff(timeout: Self.rebalanceTimeMax)
        while true {
            if let value = try await query() { return value }
            try await backoff.wait(for: "a rebalance")
        }
    }

    package func heartbeat(_ membership: Membership) async throws { try await coordinator.heartbeat(membership) }

    /// Passes a heartbeat of the `consumer` protocol to its group. Only a heartbeat that changes the group is an update.
    package func heartbeat(_ heartbeat: IncrementalGroup.Heartbeat, in group: String) async throws
        -> IncrementalGroup.Answer
    {
        if let answer = try await coordinator.answerIfUnchanged(heartbeat, in: group) { return answer }
        return try await coordinator.reconcile(heartbeat, in: group)
    }

    package func leave(_ group: String, member: String, instance: String?) async throws {
        try await coordinator.leave(group, member: member, instance: instance)
    }

    package func group(_ name: String) async throws -> ConsumerGroup? { try await coordinator.group(name) }

    package func listGroups() async throws -> [GroupListing] { try await coordinator.listGroups() }

    // MARK: - Positions

    /// Stores positions, at once or with the commit of a transaction. Returns the error of each position that is refused.
    @discardableResult
    package func commit(
        _ positions: [(partition: PartitionAddress, offset: Int, note: String)], as membership: Membership,
        inTransactionOf caller: Caller? = nil
    ) async throws -> [StreamError?] {
        let errors = positions.map { $0.note.utf8.count > LogLimits.noteBytesMax ? StreamError.noteTooLong : nil }
        let entries = zip(positions, errors).filter { $1 == nil }.map { entry, _ in
            GroupPosition(
                key: PositionKey(entry.partition.id, membership.group),
                position: Position(entry.partition.name, offset: entry.offset, note: entry.note))
        }
        if caller == nil, try await !coordinator.needsCommit(entries, as: membership, at: presentTime) { return errors }
        var interrupted = Set<Int>()
        try await router.retrying {
            do {
                if let caller {
                    try await coordinator.addPositions(entries, as: membership, by: caller, interrupted: interrupted)
                } else {
                    try await coordinator.commit(entries, as: membership, interrupted: interrupted)
                }
            } catch let underWay as RemovalsUnderWay {
                try await interruptCleaners(of: underWay.removals.map(\.partition))
                interrupted.formUnion(underWay.removals.map(\.stamp))
                throw Retry.later
            }
        }
        return errors
    }

    private func interruptCleaners(of partitions: [PartitionAddress]) async throws {
        let outcomes = try await router.route(partitions) { shard, _, targets in
            try await shard.interruptCleaners(of: targets)
        }
        // A deleted topic has no cleaner.
        for case .failure(let error) in outcomes where !(error is StreamError) { throw error }
    }

    /// Returns the positions of a group in some topics, or in all topics, and the partitions in which open transactions may change them.
    package func committed(by group: String, in names: [String]?) async throws -> (
        positions: [Position], pending: Set<PartitionName>
    ) {
        var marked = Set<Int>()
        return try await router.retrying {
            do {
                let committed = try await coordinator.committed(by: group, in: names, marked: marked)
                return (committed.positions, Set(committed.pending))
            } catch let decision as Decision {
                try await mark(decision)
                marked.insert(decision.marker.transaction)
                throw Retry.later
            }
        }
    }

    package func deletePositions(of group: String, in partitions: [PartitionAddress]) async throws -> [Bool] {
        try await coordinator.deletePositions(of: group, in: partitions)
    }
}
