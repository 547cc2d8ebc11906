import DequeModule
import LockstepLog
import LockstepProtocol
import Synchronization

/// The replica of a durable group, between the ordered multicast and the actor. It appends stable updates to the log, and holds them
/// back, with all that follows them, until every holder has them on disk and, under a thin holder set, has marked them there. It
/// lives on the poller's thread.
package final class DurableReplica: Replica, LoggingReplica, BufferedReplica, QueryRunner, EffectRunner {
    let runner: any RunnerHost
    /// The actor's replica if it runs on the poller; nil if it has a dedicated thread.
    let inlineRunner: ActorRunner?
    private let actorQueries: any QueryRunner
    private let actorEffects: any EffectRunner
    package let log: GroupLog
    let queue: SendQueue
    private let messages = MessageBuffer()
    private let voter: DurableVoter
    /// Nil while this node has no replica.
    package var session: LogSession?
    var stage = Stage.loading

    /// The entries that are not queued for the disk yet, and their callers.
    @exclusivity(unchecked) package var open = LogRecord(after: LogPosition())
    @exclusivity(unchecked) private var callers: [WaitingCallers.Entry] = []
    /// The number of each replica's messages in this view, as the IDs of its calls count them.
    @exclusivity(unchecked) var ordered: [UInt64] = []
    private var steps: Deque<Step> = []
    /// The end of the entries that were handed to the actor.
    package internal(set) var applied = LogPosition()
    /// The index up to which the actor knows the keys of the held records.
    private var keysMarkedUpTo: UInt64 = 0
    /// The index up to which entries may run.
    package private(set) var committed: UInt64 = 0
    /// One bit for the place of each holder; nil until the holder set is established.
    package private(set) var holders: UInt64?
    /// True if the holder set is thin, so that entries wait for their marks.
    package private(set) var awaitsMarks = false
    /// Whether each proposed holder has recorded its vote, by its place; empty unless the group waits for votes.
    package private(set) var hasVoted: [Int: Bool] = [:]
    /// True if messages are taken beyond the limit, because the view ends.
    private var takesAll = false
    /// Nil unless the poller runs the entries that came during the replay.
    private var catchUp: CatchUp?
    /// The closure of ``whenCaughtUp(_:)``, and the end of the log at that call.
    private var onCaughtUp: (end: UInt64, body: () -> Void)?
    /// The callers that wait for the next snapshot, and those of the one that is being written.
    var snapshotRequests: [PendingReply] = []
    var nextSnapshot = GroupLog.SnapshotCause.due
    var snapshotInProgress: [PendingReply]?
    /// The verdict that kept this replica or its source, and the verdict after which its last snapshot was taken.
    private(set) var requiredVerdict: VerdictID?
    var snapshotVerdict: VerdictID?
    /// The builds of the replicas, and the version after which exactly these builds have been replicas.
    private var builds: Set<UInt64> = []
    var sharedAfter: UInt64 = 0
    /// True while too few replicas have the state for a holder set.
    package private(set) var lacksHolders = false
    /// The last value of ``StoredGroup/comparison`` that was queued for the disk.
    var comparison: StoredGroup.Comparison?
    /// True if the node has left, and the replica stays only to write its last snapshot.
    var isRetiring = false

    /// The limit of bytes that wait for the disks or the actor. At the limit no more messages are taken, and the
    /// senders wait.
    private static let heldBytesMax = 8 << 20
    /// The size from which an entry begins a record. A record that grows copies its earlier entries.
    private static let longEntryBytes = 1 << 15

    enum Stage {
        case loading
        /// The actor has run entries that may not be committed.
        case loaded(executed: [UInt64])
        case live
    }

    private struct CatchUp {
        /// The end of the log when the replay ended. The other members may have run the entries up to here long ago, although this
        /// replica commits them only as its own disk takes them.
        let goal: UInt64
        /// The end of the log at the last slice.
        let lastEnd: UInt64
    }

    private enum Step: Sendable {
        case record(LogRecord, [WaitingCallers.Entry])
        /// A message that changes no state.
        case message(KeptMessage, InFlight?)
        case queries([OutgoingQuery])
        case call(MemberCall)
        /// An instruction for the actor's replica that must follow the earlier entries.
        case command(@Sendable (ActorRunner) -> Void)

        var bytes: Int {
            switch self {
            case .record(let record, _): 128 + record.bytes.count
            case .message(let message, _): 128 + message.payload.count
            case .queries, .call, .command: 0
            }
        }

        var record: LogRecord? { if case .record(let record, _) = self { record } else { nil } }

        func failCallers(_ unknown: LockstepError, queries error: LockstepError) {
            switch self {
            case .record(_, let callers): for caller in callers { caller.waiting.fail(unknown, queries: error) }
            case .message(_, let waiting): waiting?.fail(unknown, queries: error)
            case .queries(let queries): InFlight.queries(queries).fail(unknown, queries: error)
            case .call, .command: break
            }
        }

        func run(on runner: ActorRunner) {
            switch self {
            case .record(let record, let callers): runner.log.run(record, callers, within: nil)
            case .message(let message, let waiting): message.withMessage { runner.replica.run($0, waiting) }
            case .queries(let queries): runner.queries.answer(queries)
            case .call(let call): runner.queries.serve(call)
            case .command(let body): body(runner)
            }
        }
    }

    package init(_ runner: any RunnerHost, _ log: GroupLog, _ queue: SendQueue) {
        self.runner = runner
        inlineRunner = runner as? ActorRunner
        actorQueries = runner.queries
        actorEffects = runner.effects
        self.log = log
        self.queue = queue
        voter = DurableVoter(log, on: queue.poller, clock: queue.clock)
    }

    package func makeFeatures() -> ReplicaFeatures {
        ReplicaFeatures(self, state: self, queries: self, effects: self, buffer: self, durable: self, runner: runner)
    }

    package var isLive: Bool { if case .live = stage { true } else { false } }

    var isLoaded: Bool { if case .loading = stage { false } else { true } }

    package var load: GroupStatus.Load? { session?.loadProgress.withLock { $0?.status } }

    package var bufferUse: ResourceUse? {
        session.map { ResourceUse(.unapplied, $0.heldBytes.load(ordering: .relaxed), of: Self.heldBytesMax) }
    }

    // MARK: - A turn

    package func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool {
        let (hasTaken, hasPersisted) = try take(from: &core, own: &own)
        // The other holders wait for this member's counter, so that is pushed first.
        if hasPersisted { return true }
        let hasRun = runCommitted()
        if let end = onCaughtUp?.end, !mayRunNext, !awaitsOwnMark(upTo: end, in: core) { onCaughtUp.take()?.body() }
        snapshotIfDue()
        return hasRun || hasTaken
    }

    package func deliverShort(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> (
        hasDelivered: Bool, isMoreLeft: Bool
    ) {
        let (hasTaken, hasPersisted) = try take(from: &core, own: &own)
        return (hasTaken || hasPersisted, mayRunNext || onCaughtUp != nil)
    }

    package func isShort(_ query: OutgoingQuery) -> Bool { actorQueries.isShort(query) }

    /// Logs the stable messages, and exchanges the persisted and the marked indices.
    private func take(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> (
        hasTaken: Bool, hasPersisted: Bool
    ) {
        guard let session else { return (false, false) }
        var hasRoom: Bool { session.heldBytes.load(ordering: .relaxed) < Self.heldBytesMax || catchUp != nil }
        var hasTaken = false
        // A batch of descriptors would far exceed the limit.
        let batchSize = queue.bulk?.mayHaveMessages == true ? 1 : MessageBuffer.capacity
        while takesAll || hasRoom, case let batch = try messages.take(from: &core, upTo: batchSize), !batch.isEmpty {
            hasTaken = true
            for message in batch { try order(message, from: &own) }
        }
        flush()
        let persisted = session.persisted
        let hasPersisted = core.notePersisted(persisted)
        let most = core.persisted(by: .max).upperBound
        session.isBehind = most > persisted && (most >= open.end.index || !hasRoom)
        guard let holders else { return (hasTaken, hasPersisted) }
        let written = core.persisted(by: holders).lowerBound
        session.noteWritten(written, isAwaited: awaitsMarks)
        var safe = written
        var hasMarked = false
        if awaitsMarks {
            // A recovery may read just one of these logs, in which damage in the last batch looks like a torn write.
            let own = session.marked
            hasMarked = core.noteMarked(own)
            let marked = core.marked(by: holders)
            safe = marked.lowerBound
            if marked.upperBound > own { session.isBehind = true }
        }
        committed = max(committed, log.node.rules.contains(.writeAhead) ? safe : open.end.index)
        return (hasTaken, hasPersisted || hasMarked)
    }

    /// Logs a message of the ring, or the large update that it stands for.
    private func order(_ message: OrderedMulticast.Message, from own: inout OwnMessages) throws(ProtocolError) {
        guard let update = try queue.takeBulk(message.payload) else { return order(message, own.take(message)) }
        update.withUnsafeBytes {
            order(
                OrderedMulticast.Message(sender: message.sender, position: message.position, payload: $0),
                own.take(message))
        }
    }

    private func order(_ message: OrderedMulticast.Message, _ waiting: InFlight?) {
        let header = CallHeader(message.payload)
        let isExtra = header?.kind == .part && MessagePart(message.payload)?.isExtra == true
        if !isExtra { ordered[message.sender] += 1 }
        guard let header, header.kind.isUpdate else {
            guard case .queries = waiting, let refusal = fenceRefusal else {
                return hold(.message(KeptMessage(message), waiting))
            }
            waiting?.fail(refusal, queries: refusal)
            return hold(.message(KeptMessage(message), nil))
        }
        if message.payload.count >= Self.longEntryBytes { flush() }
        open.append(LogEntry(.update, sender: message.sender, time: header.stamp, payload: message.payload))
        if let waiting { callers.append((open.end.index, waiting)) }
        if open.isFull { flush() }
    }

    package func flush() {
        guard !open.isEmpty else { return }
        let record = exchange(&open, with: LogRecord(after: open.end))
        session?.append(record)
        hold(.record(record, exchange(&callers, with: [])))
    }

    private func hold(_ step: Step) {
        flush()
        session?.heldBytes.add(step.bytes, ordering: .relaxed)
        steps.append(step)
    }

    private var mayRunNext: Bool {
        switch (stage, steps.first) {
        case (.loading, _), (.live, nil): false
        case (_, .record(let record, _)): record.end.index <= committed && !isFenced
        default: applied.index <= committed && !isFenced
        }
    }

    /// True if the mirror may have been promoted. Entries are still logged and committed, and nothing runs.
    var isFenced: Bool { log.node.fence?.isOpen == false }

    private var fenceRefusal: LockstepError? { isFenced ? log.node.fence?.refusal.withLock(\.self) : nil }

    private func runCommitted() -> Bool {
        guard let session, mayRunNext else { return false }
        if case .loaded(let executed) = stage {
            runner.command { $0?.log.endReplay(executed: executed) }
            stage = .live
            queue.clock?.note(applied.time)
            if inlineRunner != nil { catchUp = CatchUp(goal: open.end.index, lastEnd: open.end.index) }
        }
        if catchUp != nil { return runSlice(in: session) }
        while mayRunNext {
            let step = steps.removeFirst()
            if case .record(let record, _) = step { applied = record.end }
            queue.clock?.note(applied.time)
            runner.command { runner in
                if let runner, !session.hasEnded {
                    step.run(on: runner)
                } else {
                    step.failCallers(.undelivered, queries: .replicaGone)
                }
                if session.heldBytes.subtract(step.bytes, ordering: .relaxed).oldValue >= Self.heldBytesMax {
                    session.wake()
                }
            }
        }
        log.applied.store(applied.index, ordering: .relaxed)
        return true
    }

    /// Runs all held entries, committed or not, so that a snapshot can cover the whole log. As after a load, no task and no other
    /// member sees their results until they are committed.
    func runAhead() {
        flush()
        guard let session, isLoaded, applied != open.end else { return }
        failCallers(.undelivered, queries: .unanswered)
        let executed: [UInt64] = if case .loaded(let executed) = stage { executed } else { [] }
        runner.command { $0?.log.resumeReplay(executed: executed) }
        stage = .loaded(executed: [])
        catchUp = nil
        applied = open.end
        for step in exchange(&steps, with: []) {
            session.heldBytes.subtract(step.bytes, ordering: .relaxed)
            switch step {
            case .record(let record, _): runner.command { $0?.log.run(record, [], within: nil) }
            case .message(let message, _): runner.command { $0?.replica.execute(message) }
            case .call, .command: steps.append(step)
            case .queries: break
            }
        }
    }

    /// Runs one slice of the entries that the other members have run while this replica was loaded. Returns false if it
    /// has run none.
    private func runSlice(in session: LogSession) -> Bool {
        guard let runner = inlineRunner, let progress = catchUp else { return false }
        // The next view does not wait for these entries.
        guard !takesAll else {
            queue.mark()
            return false
        }
        // A slice runs twice as many entries as have come since the last slice, so the senders cannot outrun it.
        let slice = ReplaySlice(leastIndex: applied.index + 2 * (open.end.index - progress.lastEnd))
        while mayRunNext {
            let step = steps.removeFirst()
            session.heldBytes.subtract(step.bytes, ordering: .relaxed)
            guard case .record(let record, let callers) = step else {
                step.run(on: runner)
                continue
            }
            queue.clock?.note(record.end.time)
            let last = runner.log.run(record, callers, within: slice)
            applied = record.end
            if last < record.end.index {
                let tail = record.split { $1.index <= last }.tail
                steps.prepend(.record(tail, callers.filter { $0.number > last }))
                session.heldBytes.add(steps[0].bytes, ordering: .relaxed)
                applied = tail.start
            }
            if slice.ends(after: last) { break }
        }
        log.applied.store(applied.index, ordering: .relaxed)
        let isCaughtUp = !mayRunNext && applied.index >= progress.goal
        catchUp = isCaughtUp ? nil : CatchUp(goal: progress.goal, lastEnd: open.end.index)
        if mayRunNext { queue.mark() }
        return true
    }

    package func whenCaughtUp(_ body: @escaping () -> Void) {
        // Only a turn learns how many entries are committed, and the replica may have had no turn since its load.
        onCaughtUp = (open.end.index, body)
        queue.mark()
    }

    /// Returns true if entries up to an index wait for this member's own mark. A wait for other disks could last for ever, because the
    /// group may need this member in place of a stuck holder.
    private func awaitsOwnMark(upTo index: UInt64, in core: borrowing OrderedMulticast) -> Bool {
        guard awaitsMarks, let holders else { return false }
        let ownMark = core.marked(by: 0).lowerBound
        return ownMark < min(index, core.persisted(by: holders).lowerBound)
    }

    // MARK: - Work that follows the held entries

    private var isIdle: Bool { isLive && steps.isEmpty && open.isEmpty }

    package func answer(_ queries: [OutgoingQuery]) {
        if isFenced {
            guard let refusal = fenceRefusal else { return holdCaller(.queries(queries)) }
            return InFlight.queries(queries).fail(refusal, queries: refusal)
        }
        guard !isIdle else { return answerNow(queries) }
        if isLive { actorQueries.answer(queries.filter { $0.way == .local }) }
        let later = queries.filter { !isLive || $0.way != .local }
        if !later.isEmpty { holdCaller(.queries(later)) }
    }

    /// An update runs nowhere before every holder has reported it on disk. So a holder's read need not wait for any later update.
    private func readsAsHolder(at place: Int) -> Bool {
        guard isLive, catchUp == nil, !isFenced, let holders else { return false }
        return holders >> place & 1 == 1
    }

    /// Returns the held records up to an index whose keys the actor has yet to mark.
    private func takeUnmarkedRecords(upTo index: UInt64) -> [LogRecord] {
        guard index > keysMarkedUpTo else { return [] }
        defer { keysMarkedUpTo = index }
        return steps[endOfSteps(upTo: keysMarkedUpTo)..<endOfSteps(upTo: index)].compactMap(\.record)
    }

    package func lendState(place: Int, hasDeliveredAll: Bool) -> LeasedState? {
        guard readsAsHolder(at: place), let session,
            var state = actorQueries.lendState(place: place, hasDeliveredAll: true)
        else { return nil }
        let persisted = session.persisted
        if persisted > applied.index {
            state.pendingKeys = state.reads.markKeys(of: takeUnmarkedRecords(upTo: persisted), after: applied.index)
        }
        // A session that has ended has skipped its last entries.
        guard !session.hasEnded, persisted <= applied.index || state.pendingKeys != nil else {
            state.thread?.takeStateBack()
            return nil
        }
        state.time = state.pendingKeys?.time ?? state.time
        return state
    }

    package func takeLeased(from unordered: inout UnorderedQueries, place: Int) {
        guard readsAsHolder(at: place), let session else { return }
        let queries = unordered.takeLeased()
        guard !queries.isEmpty else { return }
        let persisted = session.persisted
        guard persisted > applied.index else { return answerNow(queries) }
        let records = takeUnmarkedRecords(upTo: persisted)
        runner.command { [applied] runner in
            guard !session.hasEnded, let marks = runner?.leasedReads.markKeys(of: records, after: applied.index) else {
                return
            }
            runner?.leasedReads.answer(queries, passing: marks)
        }
        // A dedicated thread answers later, and then skips the queries here.
        let waiting = queries.filter { !$0.reply.isAnswered }
        guard !waiting.isEmpty else { return }
        steps.insert(.queries(waiting), at: endOfSteps(upTo: persisted))
        dropAnsweredCallers()
    }

    /// Returns the place after the last held record that has an entry up to an index.
    private func endOfSteps(upTo index: UInt64) -> Int {
        let last = steps.lastIndex { $0.record.map { $0.start.index < index } == true }
        return last.map { $0 + 1 } ?? 0
    }

    /// Answers queries after the entries that were handed to the actor. A dedicated thread skips those entries if the replica is
    /// discarded meanwhile, and must then not answer.
    private func answerNow(_ queries: [OutgoingQuery]) {
        runner.command { [session] runner in
            guard let runner, session?.hasEnded == false else {
                return InFlight.queries(queries).fail(.replicaGone, queries: .replicaGone)
            }
            runner.queries.answer(queries)
        }
    }

    package func serve(_ call: MemberCall) {
        if isIdle, !isFenced { actorQueries.serve(call) } else { holdCaller(.call(call)) }
    }

    /// Holds a step that no ring limits.
    private func holdCaller(_ step: Step) {
        hold(step)
        dropAnsweredCallers()
    }

    /// Now and then drops the steps whose callers have an answer, or have given up.
    private func dropAnsweredCallers() {
        guard steps.count >= 1024, steps.count.nonzeroBitCount == 1 else { return }
        steps.removeAll { step in
            switch step {
            case .queries(let queries): InFlight.queries(queries).isAnswered
            case .call(let call): call.deadline < now()
            default: false
            }
        }
    }

    package func execute(_ message: KeptMessage) { message.withMessage { order($0, nil) } }

    package func setRunsEffects(_ runsEffects: Bool) {
        if isIdle || session == nil {
            actorEffects.setRunsEffects(runsEffects)
        } else {
            hold(.command { $0.effects.setRunsEffects(runsEffects) })
        }
    }

    package func commandOnceCommitted(_ body: @escaping @Sendable (ActorRunner) -> Void) {
        hold(.command(body))
        queue.mark()
    }

    package func note(_ comparison: StoredGroup.Comparison?) {
        guard exchange(&self.comparison, with: comparison) != comparison else { return }
        log.node.apply((log.group.name, { @Sendable in $0.stored.comparison = comparison }), in: session)
    }

    package func driveEffects() -> Int64? {
        guard isLive else { return nil }
        return isFenced ? Duration.milliseconds(100).deadline : actorEffects.driveEffects()
    }

    package func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void) {
        runner.command { body($0?.replica) }
    }

    // MARK: - Views

    /// Logs the beginning of a view. A member without a replica so far has the best log of a recovery.
    package func begin(_ view: ClusterView, _ part: GroupPart) {
        if session == nil { loadOwnLog(skipping: part.skipped) }
        flush()
        takesAll = false
        let isBypassed = comparison == .bypassed || !part.reporters.contains(part.layout.me)
        note(part.mixesBuilds ? isBypassed ? .bypassed : .pending : nil)
        if exchange(&builds, with: part.builds) != part.builds { sharedAfter = open.end.version }
        if part.sources.count == part.members.count { log.releaseEntries() }
        ordered = part.members.map { _ in 0 }
        open = LogRecord(after: open.end, term: part.term)
        let kind: LogEntry.Kind = part.isViewAware && open.end.index > 0 ? .notifiedView : .view
        let logged = LoggedView(
            view, part.members, level: part.level, term: part.term, history: part.history, mixesBuilds: part.mixesBuilds
        )
        let time = part.recoveryTime ?? view.change?.time
        WireWriter.bytes(ofPlain: logged).withUnsafeBytes {
            open.append(LogEntry(kind, sender: 0, time: time?.nanoseconds ?? 0, payload: $0))
        }
        flush()
    }

    // The actor learns of views from the log.
    package func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) { takesAll = false }

    package func noteEnd() { takesAll = true }

    package func follow(_ entry: DurableEntry, in view: ClusterView, among replicas: [ClusterView.Member]) {
        voter.follow(entry, in: view)
        voter.planDrop(entry, isReplica: replicas.contains { $0.incarnation == view.me.incarnation })
        lacksHolders = entry.stage == .catchingUp
        let former = holders
        let places = replicas.indices.filter { entry.isHolder(replicas[$0].incarnation) }
        holders = entry.stage == .established ? places.reduce(0) { $0 | 1 << UInt64($1) } : nil
        // Replicas catch up after a recovery without a new view.
        if entry.stage == .established, places.count == replicas.count { log.releaseEntries() }
        hasVoted = [:]
        for place in places where entry.stage == .voting {
            hasVoted[place] = !entry.waits(for: replicas[place].incarnation)
        }
        awaitsMarks = entry.vote.sets.last?.isThin == true && log.node.rules.contains(.mark)
        if former != holders { queue.mark() }
        requiredVerdict = entry.vote.requiredVerdict
        if owesSnapshot { snapshotIfDue() }
    }

    // MARK: - The end

    package func failCallers(_ unknown: LockstepError, queries error: LockstepError) {
        for step in steps { step.failCallers(unknown, queries: error) }
    }

    package func unload() {
        guard !isRetiring, session.take() != nil else { return }
        log.endSession()
        flush()
        failCallers(.undelivered, queries: .unanswered)
        for case .call(let call) in steps {
            call.refuse("The member has no replica of the group any more. Ask another member.")
        }
        for reply in exchange(&snapshotRequests, with: []) + (snapshotInProgress.take() ?? []) {
            reply.fail(LockstepError.unanswered)
        }
        stage = .loading
        builds = []
        log.wantedVersion.store(0, ordering: .relaxed)
        steps = []
        committed = 0
        keysMarkedUpTo = 0
        catchUp = nil
        onCaughtUp = nil
    }

    package func stopEffects() {
        voter.stop()
        actorEffects.stopEffects()
    }

    package func close() {
        if exchange(&isRetiring, with: false) { unload() }
        (runner as? any BufferedReplica)?.close()
    }
}
