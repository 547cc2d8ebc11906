import Distributed
import LockstepFabric
import LockstepProtocol
import Logging

/// This node's copy of a replicated actor. It runs the group's messages in their order, and passes each message that is no update to the
/// part that owns its subject.
final class ActorReplica<Actor: ReplicatedActor>: ActorMessageRunner {
    let instance: ActorInstance<Actor>
    let reads: ReplicaReads<Actor>
    let answers: ReplicaAnswers<Actor>
    let effects: ReplicaEffects<Actor>
    let audit: ReplicaAudit<Actor>
    let canary: ReplicaCanary<Actor>
    let comparison: ReplicaComparison<Actor>
    let skipper: SkippedMessages<Actor>
    let watch: MethodWatch
    let metrics: GroupMetrics
    let queue: SendQueue
    let counts = ThreadBound(ReplicaCounts())
    let history = ThreadBound(CallHistory())
    private let restoring: ThreadBound<Restoring>
    private let messages = MessageBuffer()
    /// The reason why no further message may run.
    private var damage: ProtocolError?
    private let runInIsolation = BatchRun<Actor>()

    fileprivate init(
        _ actor: Actor, _ queue: SendQueue, _ driver: EffectDriver, options: GroupOptions, progress: PollerProgress,
        logger: Logger, crashNote: CrashNote?, evidence: EvidenceFile?, make: @escaping @Sendable () throws -> Actor
    ) {
        self.queue = queue
        restoring = ThreadBound(Restoring(oneIn: options.restoresOneIn))
        metrics = GroupMetrics(actor.actorSystem.group)
        watch = MethodWatch(Actor.cachedSchema, options.execution, progress, metrics, logger)
        instance = ActorInstance(actor, queue, watch, metrics, crashNote: crashNote, make: make)
        canary = ReplicaCanary(instance, counts, queue)
        comparison = ReplicaComparison(instance, queue, logger)
        reads = ReplicaReads(instance, watch, queue, metrics, logger)
        answers = ReplicaAnswers(instance, canary, counts, queue)
        effects = ReplicaEffects(driver, instance, canary, comparison, queue, metrics, logger)
        audit = ReplicaAudit(options, evidence: evidence, instance, counts, watch, queue, metrics, logger)
        skipper = SkippedMessages(instance, effects, counts, queue, logger)
    }

    @inline(__always)
    var actor: Actor { instance.actor }

    @inline(__always)
    var system: LockstepSystem { instance.system }

    /// The number of updates that the state contains.
    var updates: UInt64 { counts.value.updates }

    var restoringFailure: (any Error)? { restoring.value.failure }

    // MARK: - Batches of messages

    func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool {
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

    func deliverShort(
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
                return queries.allSatisfy(reads.isShort)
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
        if audit.takesLong(at: updates + 1) { return false }
        return call.kind != .part && call.kind != .readPart && call.kind != .descriptor
            && call.kind != .comparison && call.method != RuntimeMethod.batch
            && watch.isShort(call.method)
    }

    func execute(_ message: KeptMessage) { message.withMessage { run($0, nil) } }

    func run(_ message: OrderedMulticast.Message, _ waiting: InFlight?) {
        let before = updates
        counts.value.answered = 0
        watch.beginTiming()
        nonisolated(unsafe) let replica = self
        actor.inIsolation { replica.run(message, waiting, on: $0) }
        if restoring.value.isDue { restore() }
        metrics.noteBatch(updates: updates - before, queries: counts.value.answered)
    }

    private func run(_ batch: UnsafeBufferPointer<OrderedMulticast.Message>, own: inout OwnMessages)
        throws(ProtocolError)
    {
        watch.beginTiming()
        if own.isCanary { canary.holdResults() }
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

    /// Replaces the instance by another one that is made from a snapshot of it.
    private func restore() {
        restoring.value.begin()
        do {
            let state = ReplicaSnapshot(updates: updates, executed: [], state: .captured(instance.captureState()))
            let other = try instance.makeAnother()
            try InstanceState<Actor>.read(state, into: other)
            instance.use(other)
        } catch {
            restoring.value.failure = error
        }
    }

    // MARK: - One message

    /// Runs an update on every replica, or the queries of this node at their place.
    func run(_ message: OrderedMulticast.Message, _ own: consuming InFlight?, on actor: isolated Actor) {
        counts.value.executed[message.sender] += 1
        var pending: PendingReply?
        switch consume own {
        case nil:
            break
        case .reply(let reply) where comparison.isActive:
            return run(message, hidingOutcomeFrom: reply, on: actor)
        case .reply(let reply):
            pending = reply
        case .queries(let queries):
            for query in queries { reads.answer(query, on: actor) }
            counts.value.answered += queries.count
            return
        }
        run(message, answering: pending.take(), on: actor)
    }

    private func run(
        _ message: OrderedMulticast.Message, hidingOutcomeFrom reply: PendingReply, on actor: isolated Actor
    ) {
        let outcome = PendingReply()
        run(message, answering: outcome, on: actor)
        queue.hidden.give(outcome, to: reply)
    }

    @inline(__always)
    private func run(
        _ message: OrderedMulticast.Message, answering reply: consuming PendingReply?, on actor: isolated Actor
    ) {
        var pending = consume reply
        guard !message.payload.isEmpty else { return }
        guard let header = CallHeader(message.payload) else {
            if message.payload.elementsEqual(RefusedUpdate.placeholder) { counts.value.noteSkipped(of: message.sender) }
            return pending?.fail(LockstepError.unreadableCall) ?? ()
        }
        watch.noteRunning(header.method, size: message.payload.count)
        let start = watch.beginTrial(of: header.method)
        defer { if let start { watch.endTrial(of: header.method, begunAt: start) } }
        guard header.kind == .call, header.baggageSize == 0, header.method != RuntimeMethod.batch,
            !audit.comparesResults
        else {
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
        case .report: return audit.compare(message)
        case .search: return audit.followSearch(header, message, on: actor)
        case .comparison: return comparison.receive(header, message, on: actor)
        case .askedQuery: return answers.answer(header, message, on: actor)
        case .answer: return answers.noteAnswer(header, message, on: actor)
        }
        system.begin(carrier, position: message.position, from: message.sender)
        switch header.kind {
        case .forwarded, .timer, .done: effects.execute(header, message.payload, pending, on: actor)
        case .clientCall, .session: executeOfClient(header, message.payload, pending, on: actor)
        case .tick: pending?.succeed(())
        case .call where audit.comparesResults: executeAudited(header, message.payload, pending, on: actor)
        default:
            let answer = instance.execute(header, message.payload, pending, on: actor)
            if answer != nil { answers.send(answer, to: header, message, on: actor) }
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
        guard let whole = answers.add(part: message.payload) else { return }
        run(whole, after: message, nil, stampedBy: CallHeader(.readPart), on: actor)
    }

    private func run(
        descriptor header: CallHeader, _ message: OrderedMulticast.Message, _ pending: PendingReply?,
        on actor: isolated Actor
    ) {
        // The only error is the missing message, which fails the group after this batch.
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
        instance.deliver(&delivery, on: actor)
        if let result = delivery.answer { audit.note(result: result) }
    }

    /// Finishes an update that has run.
    @inline(__always)
    private func noteUpdate(_ method: UInt32, on actor: isolated Actor) {
        system.end()
        counts.value.updates += 1
        if comparison.isActive { comparison.noteUpdate() }
        instance.noteChange(on: actor)
        restoring.value.noteUpdate()
        instance.reportIfSlow(method)
        if audit.isDue(updates) { audit.report(on: actor) }
    }
}

extension ActorRunner {
    /// Makes a replica of an actor, with all of its parts.
    ///
    /// - Parameter make: Makes another instance of the actor, in its initial state.
    package convenience init<Actor: ReplicatedActor>(
        _ actor: Actor, _ queue: SendQueue, _ driver: EffectDriver, options: GroupOptions, progress: PollerProgress,
        logger: Logger, crashNote: CrashNote? = nil, evidence: EvidenceFile? = nil,
        make: @escaping @Sendable () throws -> Actor
    ) {
        let replica = ActorReplica(
            actor, queue, driver, options: options, progress: progress, logger: logger, crashNote: crashNote,
            evidence: evidence, make: make)
        self.init(
            replica, queries: replica.reads, leasedReads: replica.reads, effects: replica.effects,
            log: ReplicaLog(replica, crashNote: crashNote), audit: replica.audit, canary: replica.canary,
            comparison: replica.comparison,
            skipper: replica.skipper)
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
    private var random = UpdateContext.Random(seed: 1)

    init(oneIn: Int) { self.oneIn = UInt64(oneIn) }

    mutating func noteUpdate() {
        if oneIn > 0, failure == nil { isDue = random.next() % oneIn == 0 }
    }

    mutating func begin() { isDue = false }

    /// Ends the running batch, as a restore does.
    mutating func interrupt() { isDue = true }
}
