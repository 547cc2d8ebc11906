import LockstepProtocol
import Logging

// Takes a node out of its cluster.
extension Membership {
    /// The time that this node waits for the other members when it leaves.
    private var leaveTimeout: Duration { configuration.failureTimeout * 10 }

    /// Waits until other members have the state that only this node has. Gives up if none of them takes any of it for as long as a call
    /// may take.
    func handOver() async {
        guard resources.pollers.first.run({ [handedOver] in $0.noteLeaving(handedOver) }) else { return }
        let alarm = Task {
            try await sleep(for: leaveTimeout)
            resources.pollers.first.run { $0.answerLeaveWaiters(unheard: true) }
            try await exchange.waitWhileGiving(limit: configuration.callTimeout) { false }
            handedOver.succeed(())
        }
        let reports = Task {
            while true {
                try await sleep(for: .seconds(5))
                let given = exchange.given.map { "\(($0 * 100).rounded(.down)) %" }.joined(separator: ", ")
                resources.pollers.first.run { [logger] loop in
                    let groups = loop.catalogue.state.groupsToHandOver(in: loop.view).prefix(10).joined(separator: ", ")
                    logger.info(
                        "this node stays until it has handed over its state",
                        metadata: ["groups": "\(groups)", "given": "\(given)"])
                }
            }
        }
        // The node leaves however the handover has ended.
        try? await handedOver.value(as: Void.self)
        alarm.cancel()
        reports.cancel()
    }

    /// Lets this node leave without a hand-over whenever it is asked to, because no member can take its state any more.
    func giveUpHandOver() {
        if !handedOver.isAnswered { handedOver.succeed(()) }
        if leaveAlarm != nil { wantsToLeave = true }
    }

    /// Asks the other members to go on without this node, waits until they do, and closes its connections. If they lack a majority, the
    /// node goes all the same.
    ///
    /// - Parameter isAbrupt: True for a node that cannot do its part in their change of views: they find it gone.
    func leave(isAbrupt: Bool = false) async {
        if isAbrupt { end(.left) }
        if ending == nil, leaveAlarm == nil {
            wantsToLeave = !isNeeded || reasonToLeave != nil
            leaveAlarm = Task {
                try await sleep(for: leaveTimeout)
                try await exchange.waitWhileGiving(limit: configuration.callTimeout) { !isNeeded }
                end(.left)
            }
        }
        resources.calls.end(because: await waitForEnd())
        guard !isClosed else { return }
        isClosed = true
        inbox.close()
        rendezvous.leave()
        logger.info("left")
    }

    /// True if this node hears a majority of the voters.
    var hasMajority: Bool { machine.hasMajority }

    /// Tells another member to leave at once. A member that is silent is left out without being told.
    func remove(_ member: ClusterView.Member) throws {
        if let ending { throw ending }
        guard hasMajority else {
            throw LockstepError(
                .notExecuted,
                """
                "\(member.name)" cannot be removed: this node cannot reach a majority of the voters. \
                Start the missing nodes or repair the network. Only if the silent members have ended for good, use \
                `lockstep members forget`.
                """)
        }
        rendezvous.mesh.send(.leave, to: member.incarnation)
    }

    /// Waits until this node is out of the cluster, and returns the reason.
    nonisolated func waitForEnd() async -> LockstepError {
        // The reply never fails: the reason is its value.
        (try? await ended.value(as: LockstepError.self)) ?? .hasLeft
    }

    /// Stops the machine and the groups. The thread ends after this job.
    func end(_ exclusion: Exclusion) {
        guard ending == nil else { return }
        var reason = reasonToLeave ?? LockstepError(exclusion)
        reason.isFinal = exclusion == .left || reason.code != .excluded || configuration.rejoin != .automatically
        let error = reason
        ending = error
        majority.continuation.yield(false)
        leaveAlarm?.cancel()
        resources.pollers.holds.revoke()
        asking?.cancel()
        rendezvous.seeds?.tell(error.isFinal ? .stop : .ended)
        exchange.close()
        handedOver.succeed(())
        // A node that is excluded before its first view joins again too.
        guard installed != nil else { return joined.fail(error.isFinal ? error : Rendezvous.TryAgain()) }
        logger.log(
            level: error.code == .excluded ? .warning : .info, "this node is out of the cluster",
            metadata: ["reason": "\(error.message)"])
        resources.pollers.end(exclusion, because: error, hasAccepted: machine.hasAccepted)
        if error.isFinal { feed.end() }
    }
}
