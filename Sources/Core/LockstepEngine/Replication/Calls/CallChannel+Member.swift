import Synchronization

extension CallChannel {
    /// Runs a query or a direct method at one replica.
    ///
    /// - Throws: An error if the call did not run or its outcome is unknown.
    nonisolated(nonsending) func ask(
        _ member: ClusterView.Member, _ number: UInt32, _ consistency: Consistency, within timeout: Int64,
        _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> EncodedAnswer {
        try Task.checkCancellation()
        let deadline = deadline(within: timeout)
        let present = try await self.present(deadline)
        guard let target = present.replicas.first(where: { $0.incarnation == member.incarnation }) else {
            throw MemberCalls.notMember(member, group)
        }
        return try await ask(target, in: present.view, number, consistency, nil, by: deadline, arguments)
    }

    /// Runs a watcher's query at this node's replica, or at any replica if this node has none.
    nonisolated(nonsending) func ask(
        _ call: EncodedCall, _ mode: QueryMode, _ consistency: Consistency, within timeout: Int64
    ) async throws -> EncodedAnswer {
        // The replica of a group that has ended would only refuse, as if it could answer later.
        if let failure = queue.state.withLock({ $0.failure }) { throw failure }
        let view = registry.view
        let replicas = members
        let own = replicas.first { $0.incarnation == view.me.incarnation }
        let target = own ?? replicas[Int(randomNumber() % UInt64(replicas.count))]
        return try await ask(target, in: view.number, call.method, consistency, mode, by: deadline(within: timeout)) {
            $0.add(encodedBytes: call.arguments)
        }
    }

    private nonisolated(nonsending) func ask(
        _ target: ClusterView.Member, in view: UInt64, _ number: UInt32, _ consistency: Consistency, _ mode: QueryMode?,
        by deadline: Int64,
        _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> EncodedAnswer {
        try queue.unavailableMethods.check(number)
        let isQuery = method(number)?.isQuery == true
        let calls = memberCalls
        var call = CallArguments()
        try encode(number, as: .askedQuery, question: calls.nextQuestion(), arguments, into: &call)
        let bytes = MemberCallBytes(
            group: group, view: view, way: isQuery ? consistency.way : .local, mode: mode,
            patience: max(0, deadline - now()), payload: call.bytes)
        return try await calls.make(
            MemberCalls.OutgoingCall(member: target, bytes: bytes, isQuery: isQuery, deadline: deadline))
    }

    /// Waits until the group is active here, and returns the view's number and the replicas.
    private nonisolated(nonsending) func present(
        _ deadline: Int64
    ) async throws -> (view: UInt64, replicas: [ClusterView.Member]) {
        if let present = try queue.present() { return present }
        let reply = PendingReply(onCancel: .ends)
        queue.ask(OutgoingQuery(content: .nothing, way: .local, deadline: deadline, reply: reply))
        try await queue.outcome(of: reply, as: Void.self)
        guard let present = try queue.present() else { preconditionFailure("an active group must have replicas") }
        return present
    }

    /// The next replica in rank order, wrapping around; nil if there is no other replica.
    var next: ClusterView.Member? {
        let members = members
        let me = registry.view.me
        guard members.count > 1, let place = members.firstIndex(where: { $0.incarnation == me.incarnation }) else {
            return nil
        }
        return members[(place + 1) % members.count]
    }
}
