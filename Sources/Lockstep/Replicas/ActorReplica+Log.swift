import LockstepFabric
import LockstepLog
import LockstepProtocol

// Runs the entries of a durable group: the same way when they are new, and when they are replayed.
extension ActorReplica: RunnerHost {
    func command(_ body: @escaping @Sendable ((any MessageRunner)?) -> Void) { body(self) }

    func run(_ record: LogRecord, _ callers: [WaitingCallers.Entry]) {
        let before = updates
        watch.value.begin()
        nonisolated(unsafe) let replica = self
        actor.inIsolation { actor in
            record.bytes.withUnsafeBytes { replica.run($0, after: record.start.index, callers, on: actor) }
        }
        if !system.isReplaying { metrics.noteBatch(updates: updates - before, queries: 0) }
    }

    private func run(
        _ entries: UnsafeRawBufferPointer, after start: UInt64, _ callers: [WaitingCallers.Entry],
        on actor: isolated Actor
    ) {
        var (index, offset, next) = (start, 0, 0)
        while let entry = LogEntry(in: entries, at: offset) {
            (index, offset) = (index + 1, offset + entry.size)
            guard entry.kind == .update else {
                enter(entry)
                continue
            }
            let isAwaited = next < callers.count && callers[next].number == index
            // The index seeds the update's random numbers: positions and view numbers begin anew with each cluster.
            run(
                OrderedMulticast.Message(sender: entry.sender, position: index, payload: entry.payload),
                isAwaited ? callers[next].waiting : nil, on: actor)
            if isAwaited { next += 1 }
        }
    }

    private func enter(_ entry: LogEntry) {
        guard let view: LoggedView = try? WireReader.value(in: entry.payload) else {
            preconditionFailure("a view with a valid checksum must be readable")
        }
        let change = loggedView.flatMap { view.change(from: $0, at: Timestamp(nanoseconds: entry.time)) }
        enter(view)
        if entry.kind == .notifiedView, let change { note(change) }
    }

    private func enter(_ view: LoggedView) {
        if view.term != loggedView?.term { (epoch, history.value) = (nil, CallHistory()) }
        loggedView = view
        enter(view.view(of: system.incarnation), view.replicas, at: view.level)
    }

    func captureLogged() -> LoggedState {
        LoggedState(.init(updates: updates, level: Actor.schema.level, view: loggedView), captureState())
    }

    func beginReplay(from state: LoggedState) throws -> @Sendable () throws -> @Sendable () -> Void {
        setRunsEffects(false)
        nonisolated(unsafe) let replica = self
        let other = try makeAnother()
        return {
            try Self.read(state.snapshot, into: other)
            return {
                replica.use(other)
                (replica.system.isReplaying, replica.loggedView, replica.counts.value.updates) = (
                    true, nil, state.header.updates
                )
                if let view = state.header.view { replica.enter(view) }
            }
        }
    }

    func endReplay(executed: [UInt64]) {
        // The log has no record of the messages that changed nothing, so it cannot tell the outcomes of calls.
        (system.isReplaying, history.value) = (false, CallHistory())
        if executed.count == counts.value.executed.count { counts.value.executed = executed }
        queue.changes.begin(at: system.version)
        // A caller that has waited through a recovery may wait for an update that was replayed.
        nonisolated(unsafe) let replica = self
        actor.inIsolation { replica.noteChange(on: $0) }
    }
}
