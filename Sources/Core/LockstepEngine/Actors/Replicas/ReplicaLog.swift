import LockstepFabric
import LockstepLog
import LockstepProtocol

/// Runs the entries of a durable group on a replica: the same way when they are new, and when they are replayed.
final class ReplicaLog<Actor: ReplicatedActor>: LogRunner {
    /// The last view in the log; nil before the first view.
    private var loggedView: LoggedView?
    var skippedEntries: Set<LogEntryID> = [] {
        didSet { counts.value.skippedEntries = skippedEntries.count }
    }
    private let replica: ActorReplica<Actor>
    private let instance: ActorInstance<Actor>
    private let counts: ThreadBound<ReplicaCounts>
    /// Nil unless this is the hosted replica of a group on a real disk.
    private let crashNote: CrashNote?

    @inline(__always)
    private var system: LockstepSystem { instance.system }

    init(_ replica: ActorReplica<Actor>, crashNote: CrashNote?) {
        self.replica = replica
        instance = replica.instance
        counts = replica.counts
        self.crashNote = crashNote
    }

    func run(_ record: LogRecord, _ callers: [WaitingCallers.Entry], within slice: ReplaySlice?) -> UInt64 {
        let before = counts.value.updates
        var last = record.start.index
        replica.watch.beginTiming()
        nonisolated(unsafe) let log = self
        func runEntries() {
            last = instance.actor.inIsolation { actor in
                record.lendBytes {
                    log.run($0, of: record.end.term, after: record.start.index, callers, within: slice, on: actor)
                }
            }
        }
        if let crashNote { crashNote.watch(term: record.end.term, runEntries) } else { runEntries() }
        if !system.isReplaying { replica.metrics.noteBatch(updates: counts.value.updates - before, queries: 0) }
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
        let skips = skippedEntries.filter { $0.term == term && $0.index > start }
        while let entry = LogEntry(in: entries, at: offset) {
            if index > start, slice?.ends(after: index) == true { break }
            index += 1
            offset += entry.size
            note?.mark(index)
            defer {
                database?.endEntry(
                    of: InstanceState<Actor>.storedProperties(of: actor), viewIndex: entry.kind == .update ? nil : index
                )
            }
            let skippedCalls = skips.isEmpty ? [] : skips.filter { $0.index == index }.map(\.call)
            let isSkipped = skippedCalls.contains(0)
            system.beginEntry(skipping: skippedCalls)
            defer { if !skippedCalls.isEmpty { replica.skipper.report(system.takeSkippedCalls()) } }
            guard entry.kind == .update else {
                enter(entry, isSkipped: isSkipped)
                continue
            }
            guard !isSkipped else {
                replica.skipper.skip(entry, at: index, on: actor)
                continue
            }
            let isAwaited = next < callers.count && callers[next].number == index
            // The index seeds the update's random numbers: positions and view numbers begin anew with each cluster.
            replica.run(
                OrderedMulticast.Message(sender: entry.sender, position: index, payload: entry.payload),
                isAwaited ? callers[next].waiting : nil, on: actor)
            if isAwaited { next += 1 }
        }
        return index
    }

    private func enter(_ entry: LogEntry, isSkipped: Bool) {
        let view: LoggedView
        do {
            view = try WireReader.value(in: entry.payload)
        } catch {
            preconditionFailure("a view with a valid checksum must be readable: \(error)")
        }
        let change = loggedView.flatMap { view.change(from: $0, at: Timestamp(nanoseconds: entry.time)) }
        // A recovery may have voided the last parts of a message, whose sender has gone on.
        if view.term != loggedView?.term { system.withEffects { $0.parts = PartialMessages() } }
        enter(view)
        guard entry.kind == .notifiedView, let change else { return }
        guard isSkipped else { return replica.note(change) }
        system.begin(change)
        system.end()
    }

    private func enter(_ view: LoggedView) {
        let isNewTerm = view.term != loggedView?.term
        loggedView = view
        if let history = view.history { system.enter(history) }
        system.enterView(mixingBuilds: view.mixesBuilds)
        replica.enter(view.view(of: system.incarnation), view.replicas, at: view.level, continuing: !isNewTerm)
    }

    func captureLogged() -> LoggedState {
        let header = LoggedState.Header(
            updates: counts.value.updates, level: Actor.cachedSchema.level, view: loggedView)
        guard let database = system.database else { return LoggedState(header, instance.captureState()) }
        let checkpoint = database.beginCheckpoint(
            of: instance.actor.inIsolation(InstanceState<Actor>.storedProperties(of:)))
        return LoggedState(header, instance.captureState(), checkpoint)
    }

    func beginReplay(from state: LoggedState) throws -> @Sendable () throws -> @Sendable () -> Void {
        replica.effects.setRunsEffects(false)
        nonisolated(unsafe) let log = self
        let other = try instance.makeAnother()
        return {
            try InstanceState<Actor>.read(state.open(), into: other)
            return { log.beginReplay(on: other, state.header) }
        }
    }

    private func beginReplay(on other: Actor, _ header: LoggedState.Header) {
        instance.use(other)
        system.isReplaying = true
        loggedView = nil
        replica.reads.forgetMarks()
        counts.value.updates = header.updates
        if let view = header.view { enter(view) }
    }

    func resumeReplay(executed: [UInt64]) {
        system.isReplaying = true
        if executed.count == counts.value.executed.count { counts.value.executed = executed }
    }

    func endReplay(executed: [UInt64]) {
        system.isReplaying = false
        if executed.count == counts.value.executed.count { counts.value.executed = executed }
        system.planTimers()
        replica.noteReplacedState()
    }
}
