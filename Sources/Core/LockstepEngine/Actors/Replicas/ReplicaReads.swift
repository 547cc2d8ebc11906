import LockstepFabric
import LockstepLog
import Logging

/// Answers a replica's queries and the calls to its member alone, between two updates. In a durable group it lets a query pass the
/// pending updates of other keys. `docs/internals/reads.md` has the rules.
final class ReplicaReads<Actor: ReplicatedActor>: QueryRunner, LeasedReadRunner {
    private var pendingKeys = PendingKeys()
    /// The methods that a member may call here alone, by their numbers.
    private lazy var kindsToMembers = Actor.cachedSchema.methodsByNumber.mapValues(\.kind).filter {
        $0.value != .update
    }
    #if DEBUG
        private var queryCheck = QueryCheck()
    #endif
    private let instance: ActorInstance<Actor>
    private let watch: MethodWatch
    private let queue: SendQueue
    private let metrics: GroupMetrics
    private let logger: Logger

    @inline(__always)
    private var system: LockstepSystem { instance.system }

    init(
        _ instance: ActorInstance<Actor>, _ watch: MethodWatch, _ queue: SendQueue, _ metrics: GroupMetrics,
        _ logger: Logger
    ) {
        self.instance = instance
        self.watch = watch
        self.queue = queue
        self.metrics = metrics
        self.logger = logger
    }

    // MARK: - Queries

    func isShort(_ query: OutgoingQuery) -> Bool {
        switch query.content {
        case .call(let payload):
            payload.withUnsafeBytes { CallHeader($0) }.map { watch.isShort($0.method) } ?? true
        case .wait, .asked: false
        case .nothing: true
        }
    }

    func answer(_ queries: [OutgoingQuery]) {
        nonisolated(unsafe) let reads = self
        instance.actor.inIsolation { actor in
            for query in queries { reads.answer(query, on: actor) }
        }
        if !system.isReplaying { metrics.noteBatch(updates: 0, queries: queries.count) }
    }

    /// Runs a query of this node, unless its caller has given up.
    func answer(_ query: OutgoingQuery, on actor: isolated Actor) {
        guard !query.reply.isAnswered else { return }
        guard queue.hidden.isHiding else { return run(query, on: actor) }
        let outcome = PendingReply()
        run(OutgoingQuery(content: query.content, way: query.way, deadline: query.deadline, reply: outcome), on: actor)
        guard outcome.isAnswered else { return }
        queue.hidden.add(for: query.reply) {
            query.reply.answer(like: outcome)
        } fail: { _ in
            query.reply.fail(LockstepError.replicaGone)
        }
    }

    private func run(_ query: OutgoingQuery, on actor: isolated Actor) {
        system.beginQuery(from: system.place)
        switch query.content {
        case .call(let payload):
            payload.withUnsafeBytes { answer(query, $0, on: actor) }
        case .wait(let waiter):
            if let outcome = waiter.outcome(at: actor) {
                queue.hidden.give(outcome, to: waiter.reply)
            } else {
                queue.waiters.add(waiter)
            }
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
        watch.noteRunning(header.method)
        watch.beginTiming()
        defer { instance.reportIfSlow(header.method) }
        let start = watch.beginTrial(of: header.method)
        defer { if let start { watch.endTrial(of: header.method, begunAt: start) } }
        #if DEBUG
            if queryCheck.isDue(header.method) {
                let outcome = PendingReply()
                let error = check(header.method, .query, on: actor) {
                    instance.execute(header, payload, outcome, on: actor)
                }
                if let error { query.reply.fail(error) } else { query.reply.answer(like: outcome) }
                return
            }
        #endif
        instance.execute(header, payload, query.reply, on: actor)
    }

    // MARK: - Calls to this member alone

    func serve(_ call: MemberCall) {
        nonisolated(unsafe) let reads = self
        instance.actor.inIsolation { reads.serve(call, on: $0) }
        metrics.noteBatch(updates: 0, queries: 1)
    }

    /// Runs a call to this member alone, when the replica has executed the updates that the call has to see.
    private func serve(_ call: MemberCall, on actor: isolated Actor) {
        let place = instance.epoch?.replicas.firstIndex { $0.incarnation == call.caller }
        call.payload.withUnsafeBytes { payload in
            // An update runs on every replica or on none, whatever a caller sends.
            guard let header = CallHeader(payload), header.kind == .askedQuery,
                let kind = kindsToMembers[header.method]
            else { return call.refuse(LockstepError.unreadableCall.message) }
            guard place != nil || kind == .query else {
                return call.refuse(
                    "The calling member has no replica of the group any more. Call from a member that has one.")
            }
            watch.noteRunning(header.method)
            watch.beginTiming()
            system.awaitedKey = nil
            var answer = answer(header, payload, from: place ?? system.place, kind, on: actor)
            if call.mode == .snapshot, case .success(let result) = answer {
                answer = EncodedAnswer { try $0.write(QuerySnapshot(result: result, cursor: system.presentCursor)) }
            }
            if kind == .query, let event = awaitedEvent(of: call, after: answer) {
                park(
                    call, EncodedCall(method: header.method, arguments: Array(header.arguments(in: payload))),
                    until: event, otherwise: answer)
            } else {
                Self.give(answer, to: call, queue.hidden)
            }
            instance.reportIfSlow(header.method)
            // A direct method may have made a waiter's condition true.
            if kind == .direct { instance.noteChange(on: actor) }
        }
    }

    /// Returns the event for which a query waits; nil if the query's caller gets this answer.
    private func awaitedEvent(of call: MemberCall, after answer: EncodedAnswer) -> StateWaiters.Event? {
        switch (call.mode, answer) {
        case (.waiting, _): system.awaitedKey.map { .change(of: $0) }
        case (.awaitingUpdate(let key, let knownHash), .success(let result))
        where QueryMode.hash(of: result) == knownHash:
            key.map { .update(of: $0) } ?? .anyUpdate
        default: nil
        }
    }

    private static func give(_ answer: EncodedAnswer, to call: MemberCall, _ hidden: HiddenAnswers) {
        hidden.add {
            call.reply(.answered(answer))
        } fail: {
            call.reply(.answered(.failure($0)))
        }
    }

    /// Runs a query again after an event, or when its time is over. If the replica ends the wait, the caller gets the query's first answer.
    private func park(
        _ call: MemberCall, _ query: EncodedCall, until event: StateWaiters.Event, otherwise first: EncodedAnswer
    ) {
        let waiter = StateWaiter { actor, reply in reply.succeed(ReplicaReads.runAfterWait(query, on: actor)) }
        guard let number = queue.waiters.park(waiter, until: event) else {
            return call.refuse("The replica has ended, or too many watchers wait for it. Ask another member.")
        }
        let timeout = min(.nanoseconds((call.deadline - now()) / 2), Self.waitMax)
        let alarm = Task(executorPreference: globalConcurrentExecutor) { [queue] in
            try await sleep(for: timeout)
            defer {
                queue.waiters.unpark(number, from: event)
                waiter.reply.fail(CancellationError())
            }
            // The waiter stays parked until the replica's thread looks, so that no update comes in between.
            let last = StateWaiter { actor, reply in
                if queue.waiters.unpark(number, from: event) {
                    reply.succeed(ReplicaReads.runAfterWait(query, on: actor))
                } else {
                    reply.fail(CancellationError())
                }
            }
            let asked = PendingReply(onCancel: .ends)
            queue.ask(OutgoingQuery(content: .wait(last), way: .local, deadline: call.deadline, reply: asked))
            try await asked.value(as: Void.self)
            waiter.reply.succeed(try await last.reply.value(as: EncodedAnswer.self))
        }
        waiter.reply.whenAnswered { [reply = waiter.reply, hidden = queue.hidden] in
            defer { alarm.cancel() }
            // An error only says that the wait has ended without news.
            if let answer = try? reply.outcome(as: EncodedAnswer.self) { return call.reply(.answered(answer)) }
            // The thread that ends a wait may hold locks that the reply needs.
            Task { Self.give(first, to: call, hidden) }
        }
    }

    private static func runAfterWait(_ query: EncodedCall, on actor: AnyObject) -> EncodedAnswer {
        guard let actor = actor as? Actor else { preconditionFailure("a waiter must look at its own replica") }
        actor.actorSystem.hasWaited = true
        defer { actor.actorSystem.hasWaited = false }
        return actor.inIsolation { $0.run(query) }.answer
    }

    /// The longest wait of a query for news. The replica does not learn that a watcher has gone.
    private static var waitMax: Duration { .seconds(10) }

    private func answer(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, from place: Int, _ kind: ActorSchema.Method.Kind,
        on actor: isolated Actor
    ) -> EncodedAnswer {
        actor.actorSystem.beginQuery(from: place)
        defer { actor.actorSystem.end() }
        #if DEBUG
            if queryCheck.isDue(header.method) {
                var answer: EncodedAnswer?
                let error = check(header.method, kind, on: actor) {
                    answer = instance.execute(header, payload, nil, on: actor)
                }
                if let error { return .failure(LockstepError(.noAnswer, error.message, cause: error)) }
                return answer ?? Self.noAnswer
            }
        #endif
        return instance.execute(header, payload, nil, on: actor) ?? Self.noAnswer
    }

    private static var noAnswer: EncodedAnswer {
        .failure(LockstepError(.noAnswer, "The member's replica returned no result for the call. Ask another member."))
    }

    #if DEBUG
        /// Runs a method that must not change the state, and returns the error if the method has changed it.
        private func check(
            _ method: UInt32, _ kind: ActorSchema.Method.Kind, on actor: isolated Actor, _ run: () -> Void
        ) -> LockstepError? {
            defer { queryCheck.end() }
            let before = queryCheck.state(of: actor)
            run()
            return queryCheck.change(of: before, by: method, kind, on: actor, logger)
        }
    #endif

    // MARK: - Passing pending updates

    /// Forgets the keys of all pending updates, because the replica is loaded anew.
    func forgetMarks() { pendingKeys = PendingKeys() }

    var leasedState: LeasedState {
        LeasedState(reads: self, actor: instance.actor, keyFinder: system.keyFinder, time: system.timeOfLastUpdate)
    }

    func lendState(place: Int, hasDeliveredAll: Bool) -> LeasedState? { hasDeliveredAll ? leasedState : nil }

    func markKeys(of records: [LogRecord], after applied: UInt64) -> PendingKeys? {
        guard let finder = system.keyFinder, !queue.hidden.isHiding else { return nil }
        nonisolated(unsafe) let reads = self
        nonisolated(unsafe) let shard = finder
        pendingKeys.noteApplied(applied)
        for record in records { instance.actor.inIsolation { reads.markKeys(of: record, shard, on: $0) } }
        return pendingKeys.containsAll ? nil : pendingKeys
    }

    func answer(_ queries: [OutgoingQuery], passing marks: PendingKeys) {
        guard let finder = system.keyFinder else {
            preconditionFailure("only a replica that has marked keys may pass updates")
        }
        nonisolated(unsafe) let reads = self
        nonisolated(unsafe) let shard = finder
        system.passedKeys = marks
        instance.actor.inIsolation { actor in
            for query in queries { reads.answerIfUnmarked(query, shard, on: actor) }
        }
        system.passedKeys = nil
    }

    private func markKeys(of record: LogRecord, _ finder: any KeyFinder, on actor: isolated Actor) {
        pendingKeys.time = Timestamp(nanoseconds: record.end.time)
        record.forEachEntry { entry in
            pendingKeys.mark(
                entry.kind == .update ? keys(of: entry.payload, finder, on: actor) : nil, until: record.end.index)
        }
    }

    /// Returns the keys of all calls in a message; nil if the message may use any state.
    private func keys(of message: UnsafeRawBufferPointer, _ finder: any KeyFinder, on actor: isolated Actor)
        -> [UInt64]?
    {
        guard let header = CallHeader(message) else { return nil }
        switch header.kind {
        case .call, .clientCall, .forwarded, .askedQuery: break
        case .session where !(actor is any ClientAware), .tick: return []
        case .part where MessagePart(message)?.isLast == false: return []
        default: return nil
        }
        system.beginQuery(from: system.place)
        defer { system.end() }
        var all: [UInt64]? = []
        CallList.forEach(of: header.method, in: header.arguments(in: message)) { method, arguments in
            guard all != nil else { return }
            var call = Delivery(method, arguments, nil)
            if let keys = finder.keys(of: &call, deliver: { actor.deliver(&$0) }) { all? += keys } else { all = nil }
        }
        return all
    }

    /// Runs a query of unmarked keys, and gives the caller its outcome unless the query has looked at the context. Every update
    /// changes the context, so a caller could see the time go back from one replica to the next.
    private func answerIfUnmarked(_ query: OutgoingQuery, _ finder: any KeyFinder, on actor: isolated Actor) {
        func attempt(_ payload: [UInt8], _ content: OutgoingQuery.Content, _ reply: PendingReply) -> Bool {
            guard !query.reply.isAnswered, let keys = payload.withUnsafeBytes({ self.keys(of: $0, finder, on: actor) }),
                !keys.contains(where: pendingKeys.contains)
            else { return false }
            system.wasContextRead = false
            answer(OutgoingQuery(content: content, way: query.way, deadline: query.deadline, reply: reply), on: actor)
            guard finder.toleratesEarlierContext || !system.wasContextRead else { return false }
            metrics.noteBatch(updates: 0, queries: 1)
            return true
        }
        let outcome = PendingReply()
        switch query.content {
        case .call(let payload):
            if attempt(payload, query.content, outcome) { query.reply.answer(like: outcome) }
        case .asked(let call):
            // A watcher's answer has a cursor, which pending updates would pass.
            guard call.mode == nil else { return }
            let trial = MemberCall(
                caller: call.caller, group: call.group, view: call.view, way: call.way, mode: call.mode,
                deadline: call.deadline,
                payload: call.payload, reply: { outcome.succeed($0) })
            // The outcome is never an error, because a `MemberReply` has its own failures.
            guard attempt(call.payload, .asked(trial), PendingReply()),
                let reply = try? outcome.outcome(as: MemberReply.self)
            else { return }
            call.reply(reply)
            query.reply.succeed(())
        case .wait, .nothing: break
        }
    }
}
