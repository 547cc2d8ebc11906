import LockstepFabric

// This node's part in the decisions about replicas that differ. `docs/internals/divergence.md` has the rules.
extension PollerLoop {
    /// Saves the state of a replica that the catalogue has just stopped, and plans its refill. The replica becomes a spare next.
    func noteStop(of engine: ThreadBound<GroupEngine>.Place) {
        let group = engine.value.group
        guard let number = catalogue.state.audit(of: group)?.stopped[view.me.incarnation],
            engine.value.repair.stoppedView != number
        else { return }
        engine.value.repair.stoppedView = number
        engine.value.saveEvidence(
            because: "this node's replica differs from the replicas that are kept, and is refilled")
        let pause = engine.value.repair.refills.nextPause(at: now())
        poller.announce(.refill(stoppedIn: number), in: group, after: pause)
    }

    /// Takes part in the open poll of a group, and refuses the group's calls while its replicas have no majority.
    func followAudit(of engine: ThreadBound<GroupEngine>.Place) {
        let group = engine.value.group
        if let poll = catalogue.state.audit(of: group)?.poll, poll.number != engine.value.repair.poll,
            engine.value.hasState
        {
            engine.value.repair.poll = poll.number
            engine.value.features.runner?.command { $0?.audit.requestBallots(for: poll) }
        }
        let error = catalogue.state.dispute(in: group)
        let wasDisputed = exchange(&engine.value.repair.isDisputed, with: error != nil)
        guard let error else {
            if wasDisputed { engine.value.queue.endDispute() }
            return
        }
        engine.value.queue.refuseDuringDispute(error)
        engine.value.refuseEarly(error)
        guard !wasDisputed, engine.value.isActive else { return }
        engine.value.setRunsEffects(false)
        engine.value.saveEvidence(because: error.message)
        // After a restart, a replay could give another state than the evidence by which the operator chooses.
        engine.value.durable?.requestSnapshot(PendingReply(), whole: false)
    }
}

extension GroupEngine {
    fileprivate func saveEvidence(because reason: String) {
        // A state that is still arriving or loading must not replace the evidence.
        guard backlog == nil, durable?.isLive != false else { return }
        features.runner?.command { $0?.audit.saveEvidence(because: reason) }
    }
}

extension Poller {
    /// Sends all members an event of a group's audit, after a pause.
    func announce(_ update: AuditRecord.Update, in group: GroupID, after pause: Duration) {
        Task { [weak self] in
            try await sleep(for: pause)
            self?.run { $0.announce(.audit(group: group.name, update)) }
        }
    }
}
