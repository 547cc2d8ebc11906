import LockstepFabric
import LockstepLog
import LockstepProtocol

// Runs the entries of a durable group: the same way when they are new, and when they are replayed.
extension ActorReplica: RunnerHost {
    package func command(_ body: @escaping @Sendable ((any MessageRunner)?) -> Void) { body(self) }

    package func run(_ record: LogRecord, _ callers: [WaitingCallers.Entry], within slice: ReplaySlice?) -> UInt64 {
        let before = updates
        var last = record.start.index
        watch.value.begin()
        nonisolated(unsafe) let replica = self
        func runEntries() {
            last = actor.inIsolation { actor in
                record.bytes.withUnsafeBytes {
                    replica.run($0, of: record.end.term, after: record.start.index, callers, within: slice, on: actor)
                }
            }
        }
        if let crashNote { crashNote.watch(term: record.end.term, runEntries) } else { runEntries() }
        if !system.isReplaying { metrics.noteBatch(updates: updates - before, queries: 0) }
        return last
    }

    private func run(
        _ entries: UnsafeRawBufferPointer, of term: UInt64, after start: UInt64, _ callers: [WaitingCallers.Entry],
        within slice: ReplaySlice?, on actor: isolated Actor
    ) -> UInt64 {
        var index = start
        var offset = 0
        var next = 0
        let note = crashNote
        let database = system.database
        database?.beginUpdates()
        defer { database?.endUpdates() }
        let skipped = skippedEntries.filter { $0.term == term }.map(\.index)
        while let entry = LogEntry(in: entries, at: offset) {
            if index > start, slice?.ends(after: index) == true { break }
            index += 1
            offset += entry.size
            note?.mark(index)
            defer {
                database?.endEntry(of: Self.storedProperties(of: actor), viewIndex: entry.kind == .update ? nil : index)
            }
            let isSkipped = !skipped.isEmpty && skipped.contains(index)
            guard entry.kind == .update else {
                enter(entry, isSkipped: isSkipped)
                continue
            }
            guard !isSkipped else {
                skip(entry, at: index, on: actor)
                continue
            }
            let isAwaited = next < callers.count && callers[next].number == index
            if isAwaited, case .reply(let reply) = callers[next].waiting {
                reply.receipt = system.receipt.next(stamp: entry.time)
            }
            // The index seeds the update's random numbers: positions and view numbers begin anew with each cluster.
            run(
                OrderedMulticast.Message(sender: entry.sender, position: index, payload: entry.payload),
                isAwaited ? callers[next].waiting : nil, on: actor)
            if isAwaited { next += 1 }
        }
        return index
    }

    /// Gives an update its version and its time, without running its method. No caller waits: the entry is of an earlier term.
    private func skip(_ entry: LogEntry, at index: UInt64, on actor: isolated Actor) {
        guard let header = CallHeader(entry.payload) else { return }
        system.begin(header, position: index, from: entry.sender)
        // The error becomes part of the state, so it omits the method's name, which may differ between releases.
        settle(header, entry.payload, from: entry.sender, Self.skipped("Version \(system.version)"), nil, on: actor)
        system.end()
        counts.value.updates += 1
    }

    private func enter(_ entry: LogEntry, isSkipped: Bool) {
        // An error is a broken invariant.
        guard let view: LoggedView = try? WireReader.value(in: entry.payload) else {
            preconditionFailure("a view with a valid checksum must be readable")
        }
        let change = loggedView.flatMap { view.change(from: $0, at: Timestamp(nanoseconds: entry.time)) }
        // A recovery may have voided the last parts of a message, whose sender has gone on.
        if view.term != loggedView?.term { system.withEffects { $0.parts = PartialMessages() } }
        enter(view)
        guard entry.kind == .notifiedView, let change else { return }
        guard isSkipped else { return note(change) }
        system.begin(change)
        system.end()
    }

    private func enter(_ view: LoggedView) {
        if view.term != loggedView?.term {
            epoch = nil
            history.value = CallHistory()
        }
        loggedView = view
        if let history = view.history { enter(history) }
        enter(view.view(of: system.incarnation), view.replicas, at: view.level)
    }

    package func captureLogged() -> LoggedState {
        let header = LoggedState.Header(updates: updates, level: Actor.cachedSchema.level, view: loggedView)
        guard let database = system.database else { return LoggedState(header, captureState()) }
        let checkpoint = database.beginCheckpoint(of: actor.inIsolation(Self.storedProperties(of:)))
        return LoggedState(header, captureState(), checkpoint)
    }

    package func beginReplay(from state: LoggedState) throws -> @Sendable () throws -> @Sendable () -> Void {
        setRunsEffects(false)
        nonisolated(unsafe) let replica = self
        let other = try makeAnother()
        return {
            try Self.read(state.open(), into: other)
            return {
                replica.use(other)
                replica.system.isReplaying = true
                replica.loggedView = nil
                replica.pendingKeys = PendingKeys()
                replica.counts.value.updates = state.header.updates
                if let view = state.header.view { replica.enter(view) }
            }
        }
    }

    package func endReplay(executed: [UInt64]) {
        // The log has no record of the messages that changed nothing, so it cannot tell the outcomes of calls.
        system.isReplaying = false
        history.value = CallHistory()
        if executed.count == counts.value.executed.count { counts.value.executed = executed }
        system.planTimers()
        audit.value.forgetHashes(upTo: updates)
        queue.changes.begin(after: system.lastCursor)
        // A caller that has waited through a recovery may wait for an update that was replayed.
        nonisolated(unsafe) let replica = self
        actor.inIsolation { replica.noteChange(on: $0) }
    }
}
