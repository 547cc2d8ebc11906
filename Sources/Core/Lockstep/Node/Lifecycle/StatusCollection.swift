extension GroupRegistry {
    /// The time that a thread may take to answer before it counts as busy.
    private static let statusTimeout = Duration.seconds(1)

    /// Returns the status of this node and of its groups.
    ///
    /// - Throws: ``LockstepError/Code/notMember`` after the node has left.
    func status(
        ofCluster cluster: String, _ changes: [ClusterView.ChangeReport], rdma: NodeStatus.RDMA?, silent: Set<UInt64>,
        hashingState: Bool,
        link: (ClusterView.Member) -> (NodeStatus.Link, reason: String)?
    ) async throws -> NodeStatus {
        let pollers = try await pollerStatuses()
        let view = view
        let members = view.members.map { member in
            let link = link(member)
            return NodeStatus.Member(
                name: member.name, incarnation: member.incarnation, processID: member.processID, role: member.role,
                labels: member.labels, link: link?.0, linkReason: link?.reason,
                isHeard: !silent.contains(member.incarnation)
            )
        }
        let catalogue = try await within(Self.statusTimeout) {
            try await self.on(self.pollers.first) { $0.catalogue.state }
        }
        return NodeStatus(
            cluster: cluster, began: catalogue?.began, view: view.number, rank: view.rank, members: members,
            changes: changes, pollers: pollers, rdma: rdma, groups: try await groupStatuses(hashingState: hashingState),
            tolerance: catalogue?.tolerance(in: view, without: silent)
        )
    }

    private func pollerStatuses() async throws -> [NodeStatus.Poller] {
        var statuses: [NodeStatus.Poller] = []
        for poller in pollers.all {
            let mode = try await within(Self.statusTimeout) { try await self.on(poller) { $0.mode } }
            statuses.append(NodeStatus.Poller(mode: mode ?? .busy, numaNode: poller.home.numaNode))
        }
        return statuses
    }

    /// Asks all groups at once, since each may take its time.
    private func groupStatuses(hashingState: Bool) async throws -> [NodeStatus.Group] {
        try await withThrowingTaskGroup(of: NodeStatus.Group.self) { tasks in
            for channel in hosted {
                tasks.addTask {
                    let status = try await within(Self.statusTimeout) {
                        try await channel.status(hashingState: hashingState)
                    }
                    return NodeStatus.Group(id: channel.group, schema: channel.schema, status: status)
                }
            }
            return try await tasks.reduce(into: []) { $0.append($1) }.sorted { $0.id.name < $1.id.name }
        }
    }
}

/// Returns the result of `body`, or nil if it takes longer than `time`; `body` then keeps running.
@_spi(Services)
public func within<Value: Sendable>(
    _ time: Duration, _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value? {
    let reply = PendingReply(onCancel: .ends)
    Task {
        do {
            reply.succeed(Optional(try await body()))
        } catch {
            reply.fail(error)
        }
    }
    let alarm = Task {
        try await sleep(for: time)
        reply.succeed(Value?.none)
    }
    defer { alarm.cancel() }
    return try await reply.value()
}
