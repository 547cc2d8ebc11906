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
    ///   the node is out of the cluster; or `CancellationError`.
    public func wait(forMembers count: Int, timeout: Duration? = nil) async throws {
        let channel = try channel
        let timeout = timeout ?? channel.timeout
        let waiter = ReplicaWaiter(group: id, count: count)
        let failure = """
            The group "\(id)" did not have \(count) members within \(timeout). Host it on more nodes, or wait longer.
            """
        try await waiter.reply.value(as: Void.self, within: timeout, or: failure) {
            _ = try await channel.onPoller { loop, _ in loop.add(waiter) }
        }
    }
}
