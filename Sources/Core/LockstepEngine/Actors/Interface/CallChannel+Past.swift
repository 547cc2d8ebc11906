import Synchronization

extension CallChannel {
    /// Runs a query of this node as of a point: here, or at a member with a replica if this node is a spare.
    nonisolated(nonsending) func ask<Value: Sendable>(_ query: OutgoingQuery, at point: PastPoint) async throws -> Value
    {
        guard forwarding.isInUse else { return try await answer(query, at: point) }
        forwarding.ask(query, at: point)
        return try await query.reply.value()
    }

    /// Runs the query of another member or of a client as of a point, and passes the error to `fail` if the query could not run.
    package func answer(_ call: MemberCall, at point: PastPoint, orElse fail: @escaping @Sendable (any Error) -> Void) {
        let query = OutgoingQuery(
            content: .asked(call), way: .local, deadline: call.deadline, reply: PendingReply(onCancel: .ends))
        Task {
            do { let _: Void = try await answer(query, at: point) } catch { fail(error) }
        }
    }

    private nonisolated(nonsending) func answer<Value: Sendable>(_ query: OutgoingQuery, at point: PastPoint)
        async throws
        -> Value
    {
        guard let past = past.withLock({ $0 }), let clock = queue.clock else { throw LockstepError.notDurable(group) }
        try await waitUntilStable(point, clock, deadline: query.deadline)
        try past.ask(query, at: point)
        return try await query.reply.value(
            within: .nanoseconds(max(0, query.deadline - now())),
            or:
                "The log of \"\(group)\" was not replayed up to \(point) in time. Wait longer, or take snapshots more often."
        ) {}
    }

    /// Returns the version and the time of the last update that the live replica has run.
    func lastUpdate(_ consistency: Consistency, deadline: Int64) async throws -> UpdateReceipt {
        let waiter = StateWaiter { actor, reply in
            if let actor = actor as? any ReplicatedActor { reply.succeed(actor.lastReceipt) }
        }
        try await look(waiter, consistency, deadline: deadline)
        return try waiter.reply.outcome()
    }

    /// Waits until the live replica has run all updates before a point. They are committed then, and on this node's disk.
    private func waitUntilStable(_ point: PastPoint, _ clock: HybridClock, deadline: Int64)
        async throws
    {
        if try await point.isStable(after: lastUpdate(.local, deadline: deadline)) { return }
        if case .time(let time) = point, case let pause = time - clock.present, pause > .zero {
            guard pause.deadline < deadline else {
                throw LockstepError(
                    .historyUnavailable,
                    "The group \"\(group)\" reaches \(point) in \(pause), after the query's deadline. Ask later.")
            }
            try await sleep(for: pause)
        }
        let last = try await lastUpdate(.linearizable, deadline: deadline)
        if point.isStable(after: last) { return }
        guard case .time(let time) = point else {
            throw LockstepError(
                .historyUnavailable,
                "The group \"\(group)\" is at version \(last.version), before \(point). Ask for an earlier version.")
        }
        do {
            try await queue.call(
                .ofTick(to: max(time + .nanoseconds(1), clock.present)), deadline: deadline, returning: Void.self)
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            // The caller has only asked a query.
            try Task.checkCancellation()
            throw LockstepError.unanswered
        }
    }
}

extension ReplicatedActor {
    fileprivate nonisolated var lastReceipt: UpdateReceipt { actorSystem.receipt }
}
