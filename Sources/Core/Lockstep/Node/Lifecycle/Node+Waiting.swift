extension Node {
    /// Waits until the cluster has a number of members, and returns the first view that has them.
    ///
    /// ```swift
    /// let view = try await node.wait(forMembers: 3)
    /// ```
    ///
    /// The cluster may have fewer members again when the call returns. The wait may be cancelled. For the members of
    /// one group see ``Group/wait(forMembers:timeout:)``.
    ///
    /// - Parameter timeout: The longest time to wait.
    /// - Throws: ``LockstepError/Code/timedOut``; ``LockstepError/Code/notMember`` or ``LockstepError/Code/excluded`` when
    ///   the node is out of the cluster for good; or `CancellationError`.
    @discardableResult
    public func wait(forMembers count: Int, timeout: Duration = .seconds(30)) async throws -> ClusterView {
        try await withThrowingTaskGroup(of: ClusterView.self) { [membership] tasks in
            tasks.addTask {
                for await view in membership.views where view.members.count >= count { return view }
                try Task.checkCancellation()
                throw await membership.waitForEnd()
            }
            tasks.addTask {
                try await sleep(for: timeout)
                throw LockstepError(
                    .timedOut,
                    """
                    The cluster did not have \(count) members within \(timeout). Start more nodes, or wait longer.
                    """
                )
            }
            defer { tasks.cancelAll() }
            guard let view = try await tasks.next() else { preconditionFailure("one of the two tasks must end first") }
            return view
        }
    }
}
