import LockstepLog
import LockstepProtocol

extension GroupRegistry {
    /// Throws if this build has crashed in an entry that it would run again, unless another member gets past that entry.
    func checkPoison(in log: GroupLog) async throws {
        guard let poison = log.poison, let note = log.crashNote else { return }
        // The member whose directory has the skip may still be reading it.
        let deadline = log.node.configuration.diskTimeout.deadline
        while true {
            let reply = PendingReply(onCancel: .ends)
            let (isPassed, isAlone): (Bool, Bool) = try await reply.value(
                within: log.node.configuration.joinTimeout,
                or: "This node's poller did not answer within `joinTimeout`. Host \"\(log.group)\" again."
            ) {
                let isRunning = pollers.first.run { loop in
                    let entry = loop.catalogue.state.durable(log.group)
                    reply.succeed((entry?.getsPast(poison.entry) == true, loop.view.members.count == 1))
                }
                if !isRunning { reply.fail(LockstepError.hasLeft) }
            }
            if isPassed { return }
            if isAlone || now() >= deadline { break }
            try await sleep(for: .milliseconds(10))
        }
        throw LockstepError(
            .poisoned,
            """
            This node crashed in \(poison.method), version \(poison.version) of "\(log.group)", and would run it \
            again. Start a build that fixes the method. If the update has crashed all members, skip it on one of them: \
            `lockstep log skip \(log.node.store.disk.path) --group \(log.group) --version \(poison.version)`. If other \
            members have run it, start them first. To try again with this build, delete "\(note.path)".
            """)
    }
}
