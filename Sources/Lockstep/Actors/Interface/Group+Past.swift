import Synchronization

extension ReplicatedHandle {
    /// Returns a handle whose queries see a durable group as it was after the update of a version. Version 0 is the
    /// first state.
    ///
    /// ```swift
    /// let then = try await inventory.at(version: receipt.version).quantity(of: "bolt")
    /// ```
    ///
    /// The node loads the nearest snapshot into another instance of the actor, and runs its log from there, on a thread of its own. It
    /// keeps two such instances while queries continue, so ascending versions are quick.
    ///
    /// A query throws ``LockstepError/Code/historyUnavailable`` if the version is still to come, or older than this node's log
    /// (``SnapshotPolicy/retention``). It throws ``LockstepError/Code/unsupported`` on a client and for a group in memory, as do all
    /// other calls.
    public func at(version: UInt64) -> Self { Self(group.at(.version(version))) }

    /// Returns a handle whose queries see the updates of a durable group up to a time (``UpdateContext/now``), and no others.
    ///
    /// One time is consistent across durable groups, even if clocks differ: an update has a later time than all that had run on its
    /// sender's node.
    ///
    /// An answer never changes. So a query waits until the time has come, if its deadline allows that. If the group has no later
    /// update by then, the query sends an empty one, which counts as a version. See ``at(version:)`` for costs and errors.
    public func at(time: Timestamp) -> Self { Self(group.at(.time(time))) }
}

extension Group {
    fileprivate func at(_ point: PastPoint) -> Group {
        let present = if case .past(let present, _) = way { present } else { way }
        var group = Group(.past(present, point), consistency)
        group.timeout = timeout
        return group
    }

    /// Runs a query as of a point.
    nonisolated(nonsending) func query<Value: Sendable>(
        _ method: UInt32, at point: PastPoint, through channel: CallChannel,
        _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> Value {
        guard let past = channel.past.withLock({ $0 }), let clock = channel.queue.clock else {
            throw LockstepError.notDurable(id)
        }
        let query = try channel.query(method, .local, within: timeout, arguments)
        try await waitUntilStable(point, channel, clock, deadline: query.deadline)
        try past.ask(query, at: point)
        return try await query.reply.value(
            within: .nanoseconds(max(0, query.deadline - now())),
            or:
                "The log of \"\(id)\" was not replayed up to \(point) in time. Wait longer, or take snapshots more often."
        ) {}
    }

    /// Waits until the live replica has run all updates before a point. They are committed then, and on this node's disk.
    private func waitUntilStable(_ point: PastPoint, _ channel: CallChannel, _ clock: HybridClock, deadline: Int64)
        async throws
    {
        func lastUpdate(_ consistency: Consistency) async throws -> UpdateReceipt {
            let waiter = StateWaiter { $1.succeed(unsafeDowncast($0, to: Replica.self).actorSystem.receipt) }
            try await channel.look(waiter, consistency, deadline: deadline)
            return try waiter.reply.outcome()
        }
        if try await point.isStable(after: lastUpdate(.local)) { return }
        if case .time(let time) = point, case let pause = time - clock.present, pause > .zero {
            guard pause.deadline < deadline else {
                throw LockstepError(
                    .historyUnavailable,
                    "The group \"\(id)\" reaches \(point) in \(pause), after the query's deadline. Ask later.")
            }
            try await sleep(for: pause)
        }
        let last = try await lastUpdate(.linearizable)
        if point.isStable(after: last) { return }
        guard case .time(let time) = point else {
            throw LockstepError(
                .historyUnavailable,
                "The group \"\(id)\" is at version \(last.version), before \(point). Ask for an earlier version.")
        }
        do {
            try await channel.queue.call(
                .ofTick(to: max(time + .nanoseconds(1), clock.present)), deadline: deadline, returning: Void.self)
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            // The caller has only asked a query.
            try Task.checkCancellation()
            throw LockstepError.unanswered
        }
    }
}
