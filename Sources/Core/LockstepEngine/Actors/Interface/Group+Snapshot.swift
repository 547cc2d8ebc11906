extension Group {
    /// Writes a snapshot of a durable group on this node now, and returns its version. Updates continue meanwhile.
    ///
    /// A restart runs only the updates after the last snapshot. A node that leaves takes a snapshot automatically.
    ///
    /// - Parameter whole: True to write the whole state instead of a delta, which frees the space of removed entries sooner.
    /// - Throws: ``LockstepError``: ``LockstepError/Code/unsupported`` if the group is not durable,
    ///   ``LockstepError/Code/encodingFailed``, or ``LockstepError/Code/timedOut``.
    @discardableResult
    public func takeSnapshot(whole: Bool = false) async throws -> UInt64 {
        let channel = try channel
        let reply = PendingReply(onCancel: .ends)
        guard channel.options.durability != .inMemory else { throw LockstepError.notDurable(id) }
        let limit = timeout == .max ? channel.timeout : .nanoseconds(timeout)
        return try await reply.value(
            within: limit, or: "The snapshot of \"\(id)\" was not written within \(limit). Wait longer."
        ) {
            // The snapshot has every update that any caller has seen.
            try await channel.look(StateWaiter { $1.succeed(()) }, .linearizable, deadline: limit.deadline)
            try await channel.onPoller { loop, groupIndex in
                (loop.replica(groupIndex: groupIndex) as? DurableReplica)?.requestSnapshot(reply, whole: whole)
            }
        }
    }
}
