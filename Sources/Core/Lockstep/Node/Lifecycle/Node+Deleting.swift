import LockstepLog
import Synchronization

extension Node {
    /// Deletes a group with its state on all members, and returns when each member has freed its replica and its log.
    ///
    /// ```swift
    /// try await node.delete("sessions-2024")
    /// ```
    ///
    /// One member calls this; it need not host the group. Calls in flight end with ``LockstepError/Code/outcomeUnknown``, and
    /// later calls of members and clients with ``LockstepError/Code/groupDeleted``. A node that is away erases its log when it
    /// comes back. Deleting a group that does not exist does nothing.
    ///
    /// Hosting the name again begins a new, empty group, which the former handles do not reach.
    ///
    /// - Throws: ``LockstepError/Code/notExecuted`` if the group is durable and no majority of the expected nodes is in the
    ///   view. After ``LockstepError/Code/outcomeUnknown`` the deletion may still take effect later, even after a restart:
    ///   repeat it until it succeeds.
    public func delete(_ group: GroupID) async throws {
        try await lifecycle.incarnation.deleter.delete(group, within: configuration.callTimeout)
    }

    /// Hosts a group, now and in every later incarnation, until the group is deleted.
    func hostUntilDeleted(
        _ group: GroupID, _ open: @escaping @Sendable (GroupRegistry) async throws -> CallChannel
    ) async throws -> CallChannel {
        let life = GroupLife(group, open)
        return try await lifecycle.host { try await life.host(in: $0) }
    }
}

/// A group that a program has hosted, through the incarnations of its node.
private final class GroupLife: Sendable {
    private let group: GroupID
    private let open: @Sendable (GroupRegistry) async throws -> CallChannel
    /// The channel of the program's handle, and the requests to delete the name that came before this group.
    private let first = Mutex<(channel: CallChannel, requests: Set<DeletedHistory>)?>(nil)

    init(_ group: GroupID, _ open: @escaping @Sendable (GroupRegistry) async throws -> CallChannel) {
        self.group = group
        self.open = open
    }

    func host(in incarnation: Incarnation) async throws -> CallChannel {
        let former = first.withLock { $0 }
        if former != nil { incarnation.hosting.noteRunning() }
        let configuration = incarnation.deleter.configuration
        let deadline = max(configuration.joinTimeout, configuration.callTimeout).deadline
        return try await incarnation.hosting.track(group) { () -> CallChannel in
            try await incarnation.denialKeeper.waitUntilReported(by: deadline)
            while true {
                let deletions = try await incarnation.deleter.waitUntilFree(group, by: deadline)
                if let former, isDeleted(former.channel, by: deletions, since: former.requests) {
                    // The group was deleted while this node was out of the cluster.
                    former.channel.current.queue.state.withLock { $0.failure = .deleted(group) }
                    throw LockstepError.deleted(group)
                }
                do {
                    let channel = try await open(incarnation.registry)
                    first.withLock { $0 = $0 ?? (channel, deletions.requests(for: group)) }
                    return channel
                } catch let error as LockstepError where error.code == .groupDeleted && now() < deadline {
                    try await sleep(for: .milliseconds(1))
                }
            }
        }
    }

    /// Returns true if this group was deleted, and not only an earlier group of the same name.
    private func isDeleted(_ channel: CallChannel, by deletions: Deletions, since requests: Set<DeletedHistory>) -> Bool
    {
        if channel.isDeleted || !deletions.requests(for: group).isSubset(of: requests) { return true }
        let origin = channel.current.registry.pollers.log?.store.manifest.groups[group.name]?.stored.vote.origin
        return origin.map { deletions.histories.contains(DeletedHistory(group: group.name, origin: $0)) } ?? false
    }
}

extension Incarnation {
    /// Deletes a group for `lockstep group delete`, which reports a misspelt name.
    func deleteExisting(_ group: GroupID) async throws {
        let wasDeleted = deleter.catalogue.latest?.state.deletions.all(of: group).isEmpty == false
        guard deleter.knows(group) || wasDeleted else {
            throw LockstepError(
                .groupNotHosted,
                """
                No member hosts a group "\(group)", and the data directory of "\(membership.view.me.name)" has none. \
                `lockstep status` lists the hosted groups, and `lockstep log describe` those of a directory.
                """)
        }
        try await deleter.delete(group, within: AdminCommand.timeout * 4 / 5)
    }
}
