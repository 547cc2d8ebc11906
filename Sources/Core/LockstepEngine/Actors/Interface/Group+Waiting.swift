extension Group {
    /// Waits until a number of members have replicas of the group with its state.
    ///
    /// ```swift
    /// let inventory = try await node.host("inventory") { Inventory(actorSystem: $0) }
    /// try await inventory.group.wait(forMembers: 3)
    /// ```
    ///
    /// There may be fewer again when this method returns. The wait can be cancelled.
    ///
    /// - Parameter timeout: The longest wait; by default, the time limit of a call.
    /// - Throws: ``LockstepError/Code/timedOut``; ``LockstepError/Code/notMember`` or ``LockstepError/Code/excluded`` when
    ///   the node is out of the cluster for good; or `CancellationError`.
    public func wait(forMembers count: Int, timeout: Duration? = nil) async throws {
        let timeout = timeout ?? usualTimeout
        let failure = """
            The group "\(id)" did not have \(count) members within \(timeout). Host it on more nodes, or wait longer.
            """
        try await keepWaiting(within: timeout, or: failure) { rest in
            let channel = try self.channel
            let waiter = ReplicaWaiter(group: id, count: count)
            try await waiter.reply.value(as: Void.self, within: rest, or: failure) {
                _ = try await channel.onPoller { loop, _ in loop.add(waiter) }
            }
        }
    }
}
