import Logging

extension Node {
    /// Chooses the replica to keep in a group whose calls fail with ``LockstepError/Code/replicasDiffer``, as
    /// `lockstep group keep` does.
    ///
    /// The other members save their states as evidence, and are refilled from the chosen replica. Any member may call this method. It
    /// returns when the choice has taken effect on this node.
    ///
    /// - Throws: ``LockstepError/Code/invalidConfiguration`` if the group waits for no choice, or if the member has no replica.
    public func keepReplica(of group: GroupID, on member: String) async throws {
        try await lifecycle.incarnation.keepReplica(of: group, on: member, within: configuration.callTimeout)
    }
}

extension Incarnation {
    /// Chooses the replica to keep, and waits for the view in which that takes effect.
    func keepReplica(of group: GroupID, on member: String, within timeout: Duration) async throws {
        let deadline = timeout.deadline
        let update = CatalogueUpdate.audit(group: group.name, .keep(member: member))
        let chosenIn: UInt64 = try await registry.catalogueQueue.call(update.encoded(), deadline: deadline)
        logger.warning(
            "an operator chooses the replica to keep", metadata: ["group": "\(group)", "member": "\(member)"])
        let poller = registry.pollers.poller(of: group)
        while try await registry.on(poller, { $0.view.number <= chosenIn }) {
            guard now() < deadline else {
                throw LockstepError(
                    .outcomeUnknown,
                    "The choice for \"\(group)\" takes effect with the next view, which has not begun. Check `lockstep status`."
                )
            }
            try await sleep(for: .milliseconds(1))
        }
    }
}

extension Pollers {
    /// Chooses this node's replica, as a simulated operator does, and waits for no answer.
    package func keepOwnReplica(of group: GroupID) {
        first.run { $0.announce(.audit(group: group.name, .keep(member: $0.view.me.name))) }
    }
}
