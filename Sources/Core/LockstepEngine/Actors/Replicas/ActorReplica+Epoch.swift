import LockstepFabric
import LockstepProtocol

// A replica from one view to the next, and from one node to another.
extension ActorReplica {
    func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {
        enter(view, replicas, at: level, continuing: true)
    }

    /// Begins a view with `replicas`, which all support `level`.
    ///
    /// - Parameter continuing: False if the view does not follow the replica's last view, as in a new term of a durable group.
    func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int, continuing: Bool) {
        var gone: [String] = []
        if continuing, let previous = instance.epoch {
            history.value.note(previous.view, previous.replicas, counts.value)
            history.value.begin(view)
            let present = Set(replicas.map(\.incarnation))
            gone = previous.replicas.filter { !present.contains($0.incarnation) }.map(\.name)
        } else {
            history.value = CallHistory()
        }
        counts.value.executed = Array(repeating: 0, count: replicas.count)
        counts.value.skipped = []
        audit.beginView(without: gone)
        answers.beginView()
        canary.beginView(replicaCount: replicas.count)
        instance.enter(view, replicas, at: level)
    }

    func begin(_ view: ClusterView, _ part: GroupPart) {
        if let history = part.history { system.enter(history) }
        system.enterView(mixingBuilds: part.mixesBuilds)
        enter(view, part.members, at: part.level)
        if let change = part.change { note(change) }
    }

    /// Tells the actor of the view that has begun, if it is ``ViewAware``.
    func note(_ change: GroupView) {
        system.begin(change)
        (actor as? any ViewAware)?.note(change)
        system.end()
        if comparison.isActive { comparison.noteUpdate() }
        instance.noteChange()
    }

    func outcome(of call: MessageID, isOver: Bool) -> CallID.Outcome {
        guard !system.isReplaying else { return .unknown }
        switch history.value.trace(call) {
        case .ended(let outcome):
            return outcome
        case .goesOn(let call):
            guard let epoch = instance.epoch, call.view == epoch.view.number,
                let place = epoch.replicas.firstIndex(where: { $0.rank == call.rank && $0.incarnation == call.sender })
            else { return .unknown }
            if counts.value.skipped.contains(where: { $0 == (place, call.number) }) { return .notExecuted }
            if canary.shownCount(of: place) > call.number { return .executed }
            return isOver ? .unknown : .pending
        }
    }

    func takeSnapshot(_ body: @escaping @Sendable (Result<ReplicaSnapshot, any Error>) -> Void) {
        let state = instance.captureState()
        body(.success(ReplicaSnapshot(updates: updates, executed: counts.value.executed, state: .captured(state))))
    }

    func restore(from snapshot: ReplicaSnapshot) throws {
        let other = try instance.makeAnother()
        try InstanceState<Actor>.read(snapshot, into: other)
        take(other, with: snapshot)
    }

    /// Decodes the state on another thread, so that the poller keeps receiving: all members wait for its receipts.
    func restore(
        from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        // The new instance is not shared until it is decoded, and this replica is touched on the poller only.
        nonisolated(unsafe) let replica = self
        let poller = queue.poller
        do {
            let other = try instance.makeAnother()
            // A user's types may block while they are decoded, which the threads of Swift's pool must not.
            BlockingThread.run(named: "lockstep-state") {
                let result = Result { try InstanceState<Actor>.read(snapshot, into: other) }
                poller.run { _ in
                    if case .success = result { replica.take(other, with: snapshot) }
                    done(result)
                }
            }
        } catch {
            done(.failure(error))
        }
    }

    private func take(_ other: Actor, with snapshot: ReplicaSnapshot) {
        instance.use(other)
        counts.value.updates = snapshot.updates
        for place in counts.value.executed.indices where place < snapshot.executed.count {
            counts.value.executed[place] = snapshot.executed[place]
        }
        noteReplacedState()
    }

    /// Continues from a state that was transferred or replayed.
    func noteReplacedState() {
        // The replica has not run all messages of the earlier views, so it cannot tell the outcomes of their calls. A log lacks the
        // messages that changed nothing.
        history.value = CallHistory()
        audit.forgetHashes()
        comparison.noteReplacedState()
        queue.changes.begin(after: system.lastCursor)
        queue.waiters.dismissParked()
        // A task may have waited through a refill or a recovery, for an update that the new state contains.
        instance.noteChange()
    }

    func discardState() { instance.discardState() }
}
