// Calls that return their reply. `LockstepShards` can then tell a method's error from a result that cannot be decoded.
extension Group {
    /// Creates a handle for the group of a member's handle of any type; nil for the handle of a client or of the past.
    package init?<Other>(ofMember other: Group<Other>) {
        guard case .member = other.way else { return nil }
        self.init(other.way, other.consistency)
    }

    /// Returns true if a member hands its replicas over in order to leave. Only a member can ask.
    package func hasLeavingMember() async throws -> Bool {
        try await channel.onPoller { loop, _ in !loop.catalogue.state.leaving.isEmpty }
    }

    /// Runs a query of a member, and returns its answered reply. Returns nil, and runs nothing, for any other handle.
    ///
    /// - Throws: The reason why the query was not sent.
    package nonisolated(nonsending) func reply(
        toQuery method: UInt32, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> PendingReply? {
        guard case .member = way else { return nil }
        let channel = try channel
        let reply = try channel.ask(method, consistency, within: timeout, arguments)
        channel.queue.turnIfOnPoller(until: reply)
        if !reply.isAnswered { await reply.wait() }
        return reply
    }
}

extension Group {
    /// Runs a watcher's query, and returns its encoded result.
    package nonisolated(nonsending) func query(_ call: EncodedCall, _ mode: QueryMode) async throws -> [UInt8] {
        if case .client(let client) = way { return try await client.ask(call, mode, consistency, within: timeout) }
        let answer = try await channel.ask(call, mode, consistency, within: timeout)
        return try referenceScope.run { try EncodedOutcome(answer).value }
    }
}

extension CallChannel {
    /// The executor of the group's poller.
    package var executor: any TaskExecutor { registry.pollers.executor(of: queue.poller) }

    /// True if this node's updates go into a ring of its own, and not through another member.
    package var sendsItself: Bool { !current.forwarding.isInUse }
}
