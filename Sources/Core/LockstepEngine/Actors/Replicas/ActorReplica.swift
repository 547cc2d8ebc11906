import Distributed
import LockstepFabric
import LockstepLog
import LockstepProtocol
import Logging

/// This node's copy of a replicated actor.
package final class ActorReplica<Actor: ReplicatedActor>: Replica, MessageRunner {
    private(set) var actor: Actor
    /// Makes another instance of the actor, in its initial state.
    private let make: @Sendable () throws -> Actor
    /// The actor system of `actor`.
    private(set) var system: LockstepSystem
    /// The state that a replaced instance gets, so that it releases `self`; nil if the actor cannot store `self`.
    private let initialState: CapturedState?
    private let restoring: ThreadBound<Restoring>
    let counts: ThreadBound<ReplicaCounts>
    private let messages = MessageBuffer()
    let audit: ThreadBound<StateAudit>
    let ballots = BallotWork()
    let repairPause: Duration
    /// Nil unless this is the hosted replica of a group.
    package var evidence: EvidenceFile?
    /// True if the audit also compares the results of updates, and the hash of all results so far.
    private let auditsResults: Bool
    private var resultsHash: UInt64 = 0
    let watch: ThreadBound<TurnWatch>
    /// Takes the outcome of each call in a batch of this node.
    let batchReply = PendingReply()
    private let copies = ThreadBound(CopyWatch())
    private let pace = ThreadBound(MethodPace())
    let metrics: GroupMetrics
    let queue: SendQueue
    let driver: EffectDriver
    /// The view that the replica is in, the replicas there, and the level that they all support.
    var epoch: (view: ClusterView, replicas: [ClusterView.Member], level: Int)?
    /// The last view in the log of a durable group.
    var loggedView: LoggedView?
    var pendingKeys = PendingKeys()
    package var skippedEntries: Set<LogEntryID> = []
    /// Nil unless this is the hosted replica of a durable group.
    package var crashNote: CrashNote?
    let history = ThreadBound(CallHistory())
    /// The answers of a canary to its own node's calls to all members, until they may be shown.
    let heldAnswers = ThreadBound([(answer: EncodedAnswer, question: UInt64)]())
    /// The long queries and answers that have arrived in part. A question ends with its view, and so do these.
    var readParts = PartialMessages()
    /// The reason why no further message may run.
    private var damage: ProtocolError?
    private let execution: GroupOptions.Execution
    let progress: PollerProgress
    let logger: Logger
    private let runInIsolation = BatchRun<Actor>()
    /// The methods that a member may call here alone, by their numbers.
    private(set) lazy var kindsToMembers = Actor.cachedSchema.methodsByNumber.mapValues(\.kind).filter {
        $0.value != .update
    }
    #if DEBUG
        let queryCheck = ThreadBound(QueryCheck())
    #endif

    package init(
        _ actor: Actor, _ queue: SendQueue, _ driver: EffectDriver, options: GroupOptions, progress: PollerProgress,
        logger: Logger,
        make: @escaping @Sendable () throws -> Actor
    ) {
        self.actor = actor
        self.make = make
        initialState = Self.initialState(ofSelfReferring: actor)
        system = actor.actorSystem
        restoring = ThreadBound(Restoring(oneIn: options.restoresOneIn))
        self.queue = queue
        self.driver = driver
        execution = options.execution
        self.progress = progress
        metrics = GroupMetrics(actor.actorSystem.group)
        self.logger = logger
        counts = ThreadBound(ReplicaCounts())
        audit = ThreadBound(StateAudit(interval: options.auditInterval, leavesOut: !options.auditsAll))
        auditsResults = options.auditsAll
        repairPause = options.repairPause
        watch = ThreadBound(TurnWatch())
    }

    deinit { Self.releaseState(of: actor, to: initialState) }

    package var divergence: GroupStatus.Divergence? { audit.value.divergence }

    package var updates: UInt64 { counts.value.updates }

    package func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool {
        let before = updates
        counts.value.answered = 0
        var hasDelivered = false
        var hasMore = true
        while hasMore {
            let batch = try messages.take(from: &core)
            hasMore = batch.count == MessageBuffer.capacity
            guard !batch.isEmpty else { break }
            hasDelivered = true
            try run(batch, own: &own)
        }
        metrics.noteBatch(updates: updates - before, queries: counts.value.answered)
        return hasDelivered
    }

    package func deliverShort(
        from core: inout OrderedMulticast, own: inout OwnMessages
    ) throws(ProtocolError) -> (hasDelivered: Bool, isMoreLeft: Bool) {
        let before = updates
        counts.value.answered = 0
        var hasDelivered = false
        var isMoreLeft = true
        while isMoreLeft {
            let taken = try messages.takeOne(from: &core) { message in
                if let header = CallHeader(message.payload) { return isShort(header) }
                // A message without a call may be an ordered read.
                guard case .queries(let queries) = own.next(from: message.sender) else { return true }
                return queries.allSatisfy(isShort)
            }
            isMoreLeft = taken.isMoreLeft
            guard !taken.batch.isEmpty else { break }
            hasDelivered = true
            try run(taken.batch, own: &own)
        }
        metrics.noteBatch(updates: updates - before, queries: counts.value.answered)
        return (hasDelivered, isMoreLeft)
    }

    @inline(__always)
    private func isShort(_ call: CallHeader) -> Bool {
        if audit.value.isDue(updates + 1), audit.value.delay > MethodPace.limit { return false }
        return call.kind != .part && call.kind != .readPart && call.kind != .descriptor
            && call.method != RuntimeMethod.batch
            && pace.value.isShort(call.method)
    }

    package func isShort(_ query: OutgoingQuery) -> Bool {
        switch query.content {
        case .call(let payload):
            payload.withUnsafeBytes { CallHeader($0) }.map { pace.value.isShort($0.method) } ?? true
        case .wait, .asked: false
        case .nothing: true
        }
    }

    package func execute(_ message: KeptMessage) { message.withMessage { run($0, nil) } }

    package func run(_ message: OrderedMulticast.Message, _ waiting: InFlight?) {
        let before = updates
        counts.value.answered = 0
        watch.value.begin()
        nonisolated(unsafe) let replica = self
        actor.inIsolation { replica.run(message, waiting, on: $0) }
        if restoring.value.isDue { restore() }
        metrics.noteBatch(updates: updates - before, queries: counts.value.answered)
    }

    package func answer(_ queries: [OutgoingQuery]) {
        nonisolated(unsafe) let replica = self
        actor.inIsolation { actor in
            for query in queries { replica.answer(query, on: actor) }
        }
        if !system.isReplaying { metrics.noteBatch(updates: 0, queries: queries.count) }
    }

    private func run(_ batch: UnsafeBufferPointer<OrderedMulticast.Message>, own: inout OwnMessages)
        throws(ProtocolError)
    {
        watch.value.begin()
        if own.isCanary { holdResults() }
        var next = 0
        while next < batch.count {
            next = runInIsolation(self, batch, from: next, own: &own, on: actor)
            guard restoring.value.isDue else { continue }
            if let damage { throw damage }
            restore()
        }
    }

    /// Runs messages until the instance has to be replaced; returns the place of the first that has not run.
    fileprivate func run(
        _ batch: UnsafeBufferPointer<OrderedMulticast.Message>, from first: Int, own: inout OwnMessages,
        on actor: isolated Actor
    ) -> Int {
        var next = first
        while next < batch.count, !restoring.value.isDue {
            own.runningMark?.set(batch[next].position)
            run(batch[next], own.take(batch[next]), on: actor)
            next += 1
        }
        return next
    }

    // MARK: - Snapshots

    /// Replaces the instance by another one that is made from a snapshot of it.
    private func restore() {
        restoring.value.begin()
        do {
            let state = ReplicaSnapshot(updates: updates, executed: [], state: .captured(captureState()))
            let other = try makeAnother()
            try Self.read(state, into: other)
            use(other)
        } catch {
            restoring.value.failure = error
        }
    }

    /// Captures the current state, which any thread may then encode.
    func captureState() -> CapturedState {
        var state = actor.inIsolation(Self.captureState(of:))
        copies.value.watch(&state)
        return state
    }

    package static func captureState(of actor: isolated Actor) -> CapturedState {
        var writer = StateWriter()
        actor.writeState(to: &writer)
        actor.actorSystem.writeState(to: &writer)
        return writer.finish()
    }

    /// Makes another instance of the actor for this replica, not yet shared.
    func makeAnother() throws -> Actor {
        let other = try make()
        if let (view, replicas, level) = epoch { other.actorSystem.enter(view, replicas, at: level) }
        return other
    }

    /// Reads a snapshot into an instance that is not yet shared, on any thread.
    package static func read(_ snapshot: ReplicaSnapshot, into other: Actor) throws {
        defer { snapshot.finish() }
        let outerScope = ReferenceScope.current
        ReferenceScope.current = other.actorSystem.referenceScope
        defer { ReferenceScope.current = outerScope }
        var reader = try snapshot.makeReader()
        reader.callCheck = snapshot.callCheck
        reader.database = try snapshot.databaseSite.flatMap { try openDatabase(at: $0, for: other) }
        try other.inIsolationOfItsMaker { other in
            try other.readState(from: &reader)
            try other.actorSystem.readState(from: reader)
        }
        try other.actorSystem.withEffects {
            try $0.completeEffects(of: Actor.Effect.self, snapshot.callCheck) { Actor.cachedSchema }
        }
    }

    /// Replaces the actor by another instance.
    func use(_ other: Actor) {
        Self.releaseState(of: actor, to: initialState)
        actor = other
        system = other.actorSystem
    }

    package func discardState() {
        // Discarding only frees memory: a spare serves no call, and gets a new state before it is a replica again.
        guard let empty = try? makeAnother() else { return }
        // Freeing a large state takes long.
        BlockingThread.run(named: "lockstep-state") { [former = actor] in withExtendedLifetime(former) {} }
        use(empty)
    }

    /// The error that kept the replica from being restored, if any.
    package var restoringFailure: (any Error)? { restoring.value.failure }

    package func captureHash() -> @Sendable () -> StateHasher {
        nonisolated(unsafe) let replica = self
        let hash = actor.inIsolation { actor in
            Self.captureHash(of: actor) { state in
                state = state.replacingStoredMaps { try $1.write($0.map.scannedHash()) }
                replica.copies.value.watch(&state)
            }
        }
        guard auditsResults else { return hash }
        return { [resultsHash] in
            var hasher = hash()
            hasher.combine(resultsHash, named: GroupStatus.Divergence.results)
            return hasher
        }
    }

    /// Captures the state, to be hashed on any thread.
    ///
    /// - Parameter prepare: Changes the captured properties before they are kept.
    static func captureHash(
        of actor: isolated Actor, _ prepare: (inout CapturedState) -> Void = { _ in }
    ) -> @Sendable () -> StateHasher {
        var writer = StateWriter()
        actor.writeState(to: &writer)
        var effects = StateHasher(keepingFields: true)
        // The hash of the effects is kept up to date, so this takes no time.
        actor.actorSystem.hashState(into: &effects)
        var state = writer.finish()
        prepare(&state)
        return { [effects, state] in
            var hasher = effects
            state.hash(into: &hasher)
            return hasher
        }
    }

    /// Hashes the state now.
    ///
    /// - Parameter isQuick: True if hashing must not take long. A large state fills the hasher then.
    static func hash(of actor: isolated Actor, isQuick: Bool) -> StateHasher {
        var hasher = StateHasher(keepingFields: true, isQuick: isQuick)
        actor.hashState(into: &hasher)
        actor.actorSystem.hashState(into: &hasher)
        return hasher
    }

    /// Runs an update on every replica, or the queries of this node at their place.
    func run(_ message: OrderedMulticast.Message, _ own: consuming InFlight?, on actor: isolated Actor) {
        counts.value.executed[message.sender] += 1
        var pending: PendingReply?
        switch consume own {
        case nil:
            break
        case .reply(let reply):
            pending = reply
        case .queries(let queries):
            for query in queries { answer(query, on: actor) }
            counts.value.answered += queries.count
            return
        }
        guard !message.payload.isEmpty else { return }
        guard let header = CallHeader(message.payload) else {
            if message.payload.elementsEqual(RefusedUpdate.placeholder) { counts.value.noteSkipped(of: message.sender) }
            return pending?.fail(Self.unreadable) ?? ()
        }
        progress.begin(method: header.method, size: message.payload.count)
        let start = pace.value.begin(header.method)
        defer { if let start { pace.value.end(header.method, begunAt: start) } }
        guard header.kind == .call, header.baggageSize == 0, header.method != RuntimeMethod.batch, !auditsResults else {
            return run(header, message, pending, stampedBy: header, on: actor)
        }
        // Nearly all messages are such calls, so they take the shortest path.
        system.begin(header, position: message.position, from: message.sender)
        var delivery = Delivery(header.method, header.arguments(in: message.payload), pending.take())
        actor.deliver(&delivery)
        noteUpdate(header.method, on: actor)
    }

    /// Runs a message of any kind.
    ///
    /// - Parameter carrier: The header that the ring has carried: for a long message, that of its last part.
    private func run(
        _ header: CallHeader, _ message: OrderedMulticast.Message, _ pending: PendingReply?,
        stampedBy carrier: CallHeader,
        on actor: isolated Actor
    ) {
        switch header.kind {
        case .call, .askedUpdate, .forwarded, .timer, .done, .clientCall, .session, .tick: break
        case .part: return run(part: header, message, pending, on: actor)
        case .descriptor: return run(descriptor: header, message, pending, on: actor)
        case .readPart: return run(readPart: message, on: actor)
        case .report: return compare(message, on: actor)
        case .search: return followSearch(header, message, on: actor)
        case .askedQuery: return answerAsked(header, message, on: actor)
        case .answer: return noteAnswer(header, message, on: actor)
        }
        system.begin(carrier, position: message.position, from: message.sender)
        switch header.kind {
        case .forwarded, .timer, .done: executeEffect(header, message.payload, pending, on: actor)
        case .clientCall, .session: executeOfClient(header, message.payload, pending, on: actor)
        case .tick: pending?.succeed(())
        case .call where auditsResults: executeAudited(header, message.payload, pending, on: actor)
        default:
            let answer = execute(header, message.payload, pending, on: actor)
            if answer != nil { send(answer, to: header, message, on: actor) }
        }
        noteUpdate(header.method, on: actor)
    }

    /// Keeps a part of a long update, and runs the update after its last part. Each part has a version.
    private func run(
        part header: CallHeader, _ message: OrderedMulticast.Message, _ pending: PendingReply?, on actor: isolated Actor
    ) {
        let part = MessagePart(message.payload)
        let sender = system.member(message.sender).incarnation
        if part?.isExtra == true { counts.value.executed[message.sender] -= 1 }
        if let part, let whole = system.withEffects({ $0.parts.add(part, from: sender) }) {
            return run(SharedBytes(whole), after: message, pending, stampedBy: header, on: actor)
        }
        system.begin(header, position: message.position, from: message.sender)
        noteUpdate(header.method, on: actor)
        guard part?.isLast != false else { return }
        counts.value.noteSkipped(of: message.sender)
        pending?.fail(
            LockstepError(
                .notExecuted,
                "The call did not run, because a recovery of the group has dropped its first parts. Call again."))
    }

    private func run(readPart message: OrderedMulticast.Message, on actor: isolated Actor) {
        guard let part = MessagePart(message.payload), let whole = readParts.add(part, from: 0) else { return }
        run(SharedBytes(whole), after: message, nil, stampedBy: CallHeader(.readPart), on: actor)
    }

    private func run(
        descriptor header: CallHeader, _ message: OrderedMulticast.Message, _ pending: PendingReply?,
        on actor: isolated Actor
    ) {
        // The only error is the missing message, which fails the shard after this batch.
        guard let whole = try? queue.takeBulk(message.payload) else {
            damage = .missingMessage
            return restoring.value.interrupt()
        }
        run(whole, after: message, pending, stampedBy: header, on: actor)
    }

    /// Runs a long message at the position of its last part, or of its descriptor.
    private func run(
        _ whole: SharedBytes, after last: OrderedMulticast.Message, _ pending: PendingReply?,
        stampedBy carrier: CallHeader,
        on actor: isolated Actor
    ) {
        whole.lend { payload in
            // A message of an unknown kind only takes the version of its last part.
            let header = CallHeader(payload) ?? CallHeader(carrier.kind.isUpdate ? .tick : .report)
            let message = OrderedMulticast.Message(sender: last.sender, position: last.position, payload: payload)
            run(header, message, pending, stampedBy: carrier, on: actor)
        }
    }

    /// Runs an update, and adds its result or its error to the hash of the results.
    private func executeAudited(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ pending: PendingReply?, on actor: isolated Actor
    ) {
        var delivery = Delivery(header, payload, pending: pending, encodesResult: true)
        deliver(&delivery, on: actor)
        switch delivery.answer {
        case .success(let bytes)?: resultsHash = bytes.withUnsafeBytes { StableHash.of($0, seed: resultsHash) }
        case .failure(let error)?:
            // Only the name of the error's type or case counts: the rest of a description may differ between processes.
            let name = "\(error.cause ?? error)".prefix { $0.isLetter || $0.isNumber }
            resultsHash = StableHash.mix(resultsHash, StableHash.of(String(name)))
        case nil: break
        }
    }

    /// Finishes an update that has run.
    @inline(__always)
    private func noteUpdate(_ method: UInt32, on actor: isolated Actor) {
        system.end()
        counts.value.updates += 1
        noteChange(on: actor)
        restoring.value.noteUpdate()
        if watch.value.isSlow { reportSlow(method) }
        if audit.value.isDue(updates) { report(on: actor) }
    }

    func answer(_ query: OutgoingQuery, on actor: isolated Actor) {
        guard !query.reply.isAnswered else { return }
        system.beginQuery(from: system.place)
        switch query.content {
        case .call(let payload):
            payload.withUnsafeBytes { answer(query, $0, on: actor) }
        case .wait(let waiter):
            waiter.look(at: actor)
            queue.waiters.add(waiter)
            query.reply.succeed(())
        case .asked(let call):
            serve(call, on: actor)
            query.reply.succeed(())
        case .nothing:
            query.reply.succeed(())
        }
        system.end()
    }

    private func answer(_ query: OutgoingQuery, _ payload: UnsafeRawBufferPointer, on actor: isolated Actor) {
        guard let header = CallHeader(payload) else { return }
        progress.begin(method: header.method)
        watch.value.begin()
        defer { if watch.value.isSlow { reportSlow(header.method) } }
        let start = pace.value.begin(header.method)
        defer { if let start { pace.value.end(header.method, begunAt: start) } }
        #if DEBUG
            if queryCheck.value.isDue(header.method) { return check(query, header, payload, on: actor) }
        #endif
        execute(header, payload, query.reply, on: actor)
    }

    /// Re-evaluates the conditions of the tasks that wait for a state.
    @inline(__always)
    func noteChange(on actor: isolated Actor) {
        if !queue.waiters.isEmpty { lookAgain(on: actor) }
    }

    private func lookAgain(on actor: isolated Actor) {
        guard !system.isReplaying else { return }
        // A crash in the condition of a task is no fault of the update.
        crashNote?.mark(nil)
        system.beginQuery(from: system.place)
        queue.waiters.look(at: actor)
        system.end()
    }

    /// Runs a method; the result is for the member that asked, if all were asked.
    @discardableResult
    func execute(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ pending: PendingReply?, on actor: isolated Actor
    ) -> EncodedAnswer? {
        execute(header, payload, pending, tracedBy: header.baggage(in: payload)[...], on: actor)
    }

    /// Runs a method with the given tracing baggage; returns its encoded answer if the kind of call needs one.
    func execute(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ pending: PendingReply?,
        tracedBy baggage: Slice<UnsafeRawBufferPointer>, on actor: isolated Actor
    ) -> EncodedAnswer? {
        var delivery = Delivery(header, payload, pending: pending)
        if baggage.isEmpty {
            deliver(&delivery, on: actor)
        } else {
            CallBaggage.with(UnsafeRawBufferPointer(rebasing: baggage)) { deliver(&delivery, on: actor) }
        }
        // Copying an absent answer takes longer than many methods do.
        return header.kind.isEncoded ? delivery.answer : nil
    }

    static var unreadable: LockstepError {
        LockstepError(.decodingFailed, "The call is in a format of another release. Run one release on all members.")
    }

    // MARK: - Watching

    func reportSlow(_ method: UInt32) {
        pace.value.forget(method)
        guard !system.isReplaying else { return }
        metrics.noteSlow()
        guard let duration = watch.value.takeSlow() else { return }
        if let fix = copies.value.fix(within: duration) {
            return logger.warning(
                "an update took long, probably to copy a large standard collection that a snapshot or a hash was reading",
                metadata: ["fix": "\(fix)", "milliseconds": "\(duration / 1_000_000)"])
        }
        let who = execution == .dedicatedThread ? "the group" : "the node"
        let what =
            switch Actor.cachedSchema.method(numbered: method)?.kind {
            case .update: "an update"
            case .query: "a query"
            case .direct: "a direct method"
            case nil: method == 0 ? "a message of a client's session" : "an update"
            }
        logger.warning(
            "\(what) took long; \(who) delivers nothing else meanwhile",
            metadata: ["method": "\(Self.name(of: method))", "milliseconds": "\(duration / 1_000_000)"]
        )
    }

    /// Returns a method's name, for messages.
    static func name(of method: UInt32) -> String {
        Actor.cachedSchema.method(numbered: method)?.name ?? ActorSchema.text(ofNumber: method)
    }

    /// Hashes this replica's state for the others, a large one on another thread.
    private func report(on actor: isolated Actor) {
        guard !system.isReplaying else { return }
        let began = now()
        if let hash = audit.value.ofLargeState.take(), hash.version > audit.value.restoredVersion { publish(hash) }
        var hasher = Self.hash(of: actor, isQuick: audit.value.leavesOut)
        if auditsResults {
            hasher.combine(resultsHash, named: GroupStatus.Divergence.results)
            // Replicas whose states have differed once never have equal hashes again.
            resultsHash = hasher.finalize()
        }
        if !hasher.isFull {
            publish(StateAudit.Hash(hasher: hasher, version: updates, began: began, ended: now()))
        } else {
            audit.value.ofLargeState.begin(version: updates) { Self.captureHash(of: actor, leaveOutLargeProperties) }
        }
        audit.value.delay = now() - began
        watch.value.begin()
    }

    /// Keeps the audit from holding large standard collections, which the next update would copy.
    private func leaveOutLargeProperties(of state: inout CapturedState) {
        guard case let fixes = state.largeProperties, !fixes.isEmpty else { return }
        state = state.withoutLargeProperties
        guard !exchange(&audit.value.hasLeftOutProperties, with: true) else { return }
        logger.warning(
            "the audit no longer compares a large standard collection, and each snapshot will make an update copy it",
            metadata: ["fix": "\(fixes.joined(separator: "; "))"])
    }

    /// Sends a hash to the other members, and compares it with their reports that arrived earlier.
    private func publish(_ hash: StateAudit.Hash) {
        let report = audit.value.note(hash)
        // The report is dropped if the ring is full. A member that does not send only compares.
        _ = try? queue.trySend(CallArguments(message: report.message), for: .none)
        for (member, report) in audit.value.takeEarly(of: hash.version) { compare(report, of: member) }
    }

    private func compare(_ message: OrderedMulticast.Message, on actor: isolated Actor) {
        guard let report = StateAudit.Report(message.payload), message.sender != system.place else { return }
        compare(report, of: system.member(message.sender).name)
    }

    private func compare(_ report: StateAudit.Report, of member: String) {
        // An effect has other bytes in a release that has added a value to its case.
        let ignored = queue.unavailableMethods.mixesSchemas ? Outbox.name : nil
        let (properties, isNew) = audit.value.compare(report, of: member, except: ignored)
        guard !properties.isEmpty else { return }
        requestPoll(about: properties, with: member)
        guard isNew, let divergence else { return }
        metrics.noteDivergence()
        logger.error("the replicas of a group differ: \(divergence)")
        requestSearch(among: divergence.properties)
    }
}

/// Runs a batch in its actor's isolation. It is created once, because Swift allocates each time that a closure is cast
/// to another type.
private struct BatchRun<Actor: ReplicatedActor> {
    private typealias Replica = ActorReplica<Actor>
    private typealias Batch = UnsafeBufferPointer<OrderedMulticast.Message>

    private struct Isolated {
        let body: (Replica, Batch, Int, inout OwnMessages, isolated Actor) -> Int
    }

    private struct Unchecked {
        let body: (Replica, Batch, Int, inout OwnMessages, Actor) -> Int
    }

    // Through a method of the replica, which knows its type.
    private let way = unsafeBitCast(Isolated { $0.run($1, from: $2, own: &$3, on: $4) }, to: Unchecked.self)

    func callAsFunction(
        _ replica: ActorReplica<Actor>, _ batch: UnsafeBufferPointer<OrderedMulticast.Message>, from first: Int,
        own: inout OwnMessages, on actor: Actor
    ) -> Int {
        actor.actorSystem.checkIsolated()
        return way.body(replica, batch, first, &own, actor)
    }
}

/// The schedule by which a replica is restored, for tests.
private struct Restoring {
    let oneIn: UInt64
    private(set) var isDue = false
    var failure: (any Error)?
    private var random = UpdateRandom(seed: 1)

    init(oneIn: Int) { self.oneIn = UInt64(oneIn) }

    mutating func noteUpdate() {
        if oneIn > 0, failure == nil { isDue = random.next() % oneIn == 0 }
    }

    mutating func begin() { isDue = false }

    /// Ends the running batch, as a restore does.
    mutating func interrupt() { isDue = true }
}
