import LockstepLog
import LockstepProtocol

extension GroupRegistry {
    /// Throws if another release has left updates that this build must not run, unless another member has their result.
    func checkStateOfOtherRelease(in log: GroupLog) async throws {
        guard log.needsStateOfOtherRelease else { return }
        let end = log.node.store.reader(of: log.group.name).history.end
        // If one group raised its level and another refused this release, neither release could start afterwards.
        let mayRaiseLevel = log.isPastRollback
        // The member that has the state may still be reading its directory.
        let deadline = log.node.configuration.diskTimeout.deadline
        while true {
            let reply = PendingReply(onCancel: .ends)
            let (hasState, isAlone): (Bool, Bool) = try await reply.value(
                within: log.node.configuration.joinTimeout,
                or: "This node's poller did not answer within `joinTimeout`. Host \"\(log.group)\" again."
            ) {
                let isRunning = pollers.first.run { loop in
                    let entry = loop.catalogue.state.durable(log.group)
                    reply.succeed(
                        (entry?.hasState(upTo: end, mayRaiseLevel: mayRaiseLevel) == true, loop.view.members.count == 1)
                    )
                }
                if !isRunning { reply.fail(LockstepError.hasLeft) }
            }
            if hasState { return }
            if isAlone || now() >= deadline { break }
            try await sleep(for: .milliseconds(10))
        }
        let path = log.node.store.disk.path
        throw LockstepError(
            .incompatible,
            """
            This release cannot host "\(log.group)": another release has acknowledged updates after the last snapshots in \
            "\(path)", and no running member has their result. Nothing was changed. Start that release, stop it with SIGTERM, \
            and then upgrade. If both releases treat those updates alike, you can instead run `lockstep log allow-release \(path)`, \
            or restore with --any-release.
            """)
    }
}
