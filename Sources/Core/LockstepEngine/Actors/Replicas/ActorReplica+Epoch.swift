import LockstepFabric
import LockstepProtocol

// A replica from one view to the next, and from one node to another.
extension ActorReplica {
    package var hasState: Bool { true }

    package func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {
        if let epoch {
            history.value.note(epoch.view, epoch.replicas, counts.value)
            history.value.begin(view)
            let present = Set(replicas.map(\.incarnation))
            audit.value.onceEqual.subtract(epoch.replicas.filter { !present.contains($0.incarnation) }.map(\.name))
        }
        epoch = (view, replicas, level)
        readParts = PartialMessages()
        counts.value.executed = Array(repeating: 0, count: replicas.count)
        counts.value.skipped = []
        counts.value.shown = counts.value.executed
        audit.value.pollRequests = [:]
        system.enter(view, replicas, at: level)
    }

    package func enter(_ history: HistoryID) { system.enter(history) }

    package func note(_ change: GroupView) {
        system.begin(change)
        (actor as? any ViewAware)?.note(change)
        system.end()
        nonisolated(unsafe) let replica = self
        actor.inIsolation { replica.noteChange(on: $0) }
    }

    package func outcome(of call: MessageID, isOver: Bool) -> CallOutcome {
        guard !system.isReplaying else { return .unknown }
        switch history.value.trace(call) {
        case .ended(let outcome):
            return outcome
        case .goesOn(let call):
            guard let epoch, call.view == epoch.view.number,
                let place = epoch.replicas.firstIndex(where: { $0.rank == call.rank && $0.incarnation == call.sender })
            else { return .unknown }
            if counts.value.skipped.contains(where: { $0 == (place, call.number) }) { return .notExecuted }
            let executed = counts.value.isHeld ? counts.value.shown : counts.value.executed
            if executed[place] > call.number { return .executed }
            return isOver ? .unknown : .pending
        }
    }

    package func takeSnapshot() throws -> ReplicaSnapshot {
        ReplicaSnapshot(updates: updates, executed: counts.value.executed, state: .captured(captureState()))
    }

    package func restore(from snapshot: ReplicaSnapshot) throws {
        let other = try makeAnother()
        try Self.read(snapshot, into: other)
        take(other, with: snapshot)
    }

    /// Decodes the state on another thread, so that the poller keeps receiving: all members wait for its receipts.
    package func restore(
        from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        // The new instance is not shared until it is decoded, and this replica is touched on the poller only.
        nonisolated(unsafe) let replica = self
        let poller = queue.poller
        do {
            let other = try makeAnother()
            // A user's types may block while they are decoded, which the threads of Swift's pool must not.
            BlockingThread.run(named: "lockstep-state") {
                let result = Result { try Self.read(snapshot, into: other) }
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
        use(other)
        // This replica has not run the messages of the views in which it waited.
        history.value = CallHistory()
        queue.changes.begin(after: system.lastCursor)
        counts.value.updates = snapshot.updates
        for place in counts.value.executed.indices where place < snapshot.executed.count {
            counts.value.executed[place] = snapshot.executed[place]
        }
        audit.value.forgetHashes(upTo: updates)
        // A task may have waited through a refill.
        nonisolated(unsafe) let replica = self
        actor.inIsolation { replica.noteChange(on: $0) }
    }
}
