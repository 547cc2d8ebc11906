// Calls that return their answered reply. `LockstepShards` can then tell a method's error from a result that cannot be decoded.
extension Group {
    /// Creates a handle for the group of a member's handle of any type; nil for the handle of a client or of the past.
    package init?<Other>(ofMember other: Group<Other>) {
        guard case .member = other.way else { return nil }
        self.init(other.way, other.consistency)
    }

    /// Runs an update of a member, and returns its answered reply.
    ///
    /// - Throws: The reason why the update was not sent.
    package nonisolated(nonsending) func reply(toUpdate call: EncodedCall) async throws -> PendingReply {
        let attempt = try channel.trySend(call.method, isAwaited: true, within: timeout) {
            $0.add(encodedBytes: call.arguments)
        }
        let reply = try await attempt.reply()
        if !reply.isAnswered { await reply.wait() }
        return reply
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
