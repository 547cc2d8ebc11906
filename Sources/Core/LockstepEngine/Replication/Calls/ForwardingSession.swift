import DequeModule
import Synchronization

/// Carries this node's calls of a group to other members while the node has no replica.
///
/// The node calls as a client does, in a session, so an update runs once although its member may die. One message is on its way at a
/// time, which keeps the order of the calls. The calls that wait meanwhile leave together, as a batch.
package final class ForwardingSession: Sendable {
    /// The bytes of waiting calls from which further callers wait too.
    private static let waitingBytesMax = 1 << 18
    private static let sessionTimeout = Duration.seconds(30)

    private struct Update {
        let call: EncodedCall
        let baggage: [UInt8]
        let reply: PendingReply

        var travelsAlone: Bool { !baggage.isEmpty || call.method == RuntimeMethod.batch }
    }

    private struct State {
        var waiting: Deque<Update> = []
        var waitingBytes = 0
        var sent: [Update] = []
        var window = BatchWindow()
        /// Answered when the message on its way has ended; nil if no task is sending.
        var round: PendingReply?
        var alarm = DeadlineAlarm()
        var session: SessionKey?
        var nextSequence: UInt64 = 0
        /// The member that is called, until an attempt fails.
        var member: ClusterView.Member?
        var turn = 0
    }

    private let queue: SendQueue
    private let registry: GroupRegistry
    /// Nil for a raw group.
    private let type: String?
    private let sendsBatches: Bool
    /// True if the actor would take the end of the session for the end of this node.
    private let keepsSession: Bool
    private let namesMember: Bool
    private let isSending = Atomic<Bool>(false)
    private let state = Mutex(State())

    init(_ queue: SendQueue, of type: String?, _ options: GroupOptions, keepsSession: Bool, in registry: GroupRegistry)
    {
        self.queue = queue
        self.type = type
        self.registry = registry
        // A canary that is lost costs all calls of a batch.
        sendsBatches = !options.usesCanary
        namesMember = options.namesForwardingMembers
        self.keepsSession = keepsSession && !options.namesForwardingMembers
        guard type != nil, !options.needsReplica else { return }
        queue.state.withLock { $0.askElsewhere = { [weak self] in self?.ask($0) } }
    }

    /// True if updates must be forwarded, or wait for those that were forwarded.
    @inline(__always)
    var isInUse: Bool { queue.isForwarding.load(ordering: .relaxed) || isSending.load(ordering: .relaxed) }

    /// The replies of the updates that have no outcome yet.
    package var replies: [PendingReply] { state.withLock { ($0.sent + $0.waiting).map(\.reply) } }

    // MARK: - Updates

    /// Takes an update, and returns its reply. Returns nil if the update should go to this node's own replica.
    nonisolated(nonsending) func send(_ message: CallArguments, by deadline: Int64) async throws -> PendingReply? {
        while true {
            let isForwarding = queue.isForwarding.load(ordering: .relaxed)
            var needsSender = false
            let (reply, round) = state.withLock { state -> (PendingReply?, PendingReply?) in
                guard isForwarding, state.waitingBytes < Self.waitingBytesMax else { return (nil, state.round) }
                needsSender = state.round == nil
                return (add(message, by: deadline, &state), nil)
            }
            // Not under the lock: after the poller's end the task runs on this thread at once.
            if needsSender { Task(executorPreference: PollerTasks(queue.poller)) { [self] in await sendAll() } }
            guard let round else { return reply }
            state.withLock { $0.alarm.set(by: deadline, { self.expire() }) }
            try await round.value(as: Void.self)
            try Task.checkCancellation()
            guard now() < deadline else { throw Self.unsent }
        }
    }

    private func add(_ message: CallArguments, by deadline: Int64, _ state: inout State) -> PendingReply {
        let reply = PendingReply()
        reply.deadline = deadline
        message.withBytes { bytes in
            guard let header = CallHeader(bytes) else { preconditionFailure("a call of this node must have a header") }
            let call = EncodedCall(method: header.method, arguments: Array(header.arguments(in: bytes)))
            state.waiting.append(Update(call: call, baggage: Array(header.baggage(in: bytes)), reply: reply))
            state.waitingBytes += call.arguments.count + CallList.overhead
        }
        state.alarm.set(by: deadline, { self.expire() })
        if state.round == nil {
            state.round = PendingReply(onCancel: .waitsOn)
            isSending.store(true, ordering: .relaxed)
        }
        return reply
    }

    private func expire() {
        let (late, round) = state.withLock { state in
            let present = now()
            let open = (state.sent + state.waiting).map(\.reply).filter { !$0.isAnswered }
            let late =
                state.waiting.filter { $0.reply.deadline <= present }.map { ($0.reply, Self.unsent) }
                + state.sent.filter { $0.reply.deadline <= present }.map { ($0.reply, LockstepError.undelivered) }
            // Under the lock, so that no update is sent after its caller was told otherwise.
            state.waiting.removeAll { $0.reply.deadline <= present }
            state.waitingBytes = state.waiting.reduce(0) { $0 + $1.call.arguments.count + CallList.overhead }
            state.alarm.clear()
            if let next = open.map(\.deadline).filter({ $0 > present }).min() {
                state.alarm.set(by: next, { self.expire() })
            }
            return (late, state.round.map { _ in exchange(&state.round, with: PendingReply(onCancel: .waitsOn)) })
        }
        for (reply, error) in late { reply.fail(error) }
        round??.succeed(())
    }

    private static let unsent = LockstepError(
        .notExecuted,
        "The call was not sent, because no replica answered this node's earlier calls before the deadline. Try again.")

    private func sendAll() async {
        // The calls that went to this node's own replica come first.
        // Only a cancellation would throw, and this task is never cancelled.
        try? await queue.finishCalls()
        while case let updates = takeNext(), !updates.isEmpty { await send(updates) }
    }

    /// Ends a round, and returns the updates of the next message; none if the task may end.
    private func takeNext() -> [Update] {
        let (updates, round) = state.withLock { state in
            var bytes = 0
            state.sent = []
            while let next = state.waiting.first {
                bytes += next.call.arguments.count + CallList.overhead
                if let first = state.sent.first,
                    !sendsBatches || first.travelsAlone || next.travelsAlone || bytes > CallList.usualBytes
                        || state.sent.count >= state.window.calls
                {
                    break
                }
                state.waitingBytes -= next.call.arguments.count + CallList.overhead
                state.sent.append(state.waiting.removeFirst())
            }
            if state.sent.isEmpty {
                state.alarm.clear()
                isSending.store(false, ordering: .relaxed)
            }
            return (
                state.sent, exchange(&state.round, with: state.sent.isEmpty ? nil : PendingReply(onCancel: .waitsOn))
            )
        }
        round?.succeed(())
        return updates
    }

    private func send(_ updates: [Update]) async {
        let deadline = updates.map(\.reply.deadline).reduce(0, max)
        do {
            guard updates.count > 1 else {
                let outcome = ReplyOutcome(
                    try await run(updates[0].call, updates[0].baggage, by: deadline), in: registry.references.scope)
                state.withLock { $0.window.note([outcome]) }
                return updates[0].reply.answer(with: outcome)
            }
            let list = updates.reduce(into: CallList()) { $0.append($1.call) }
            let outcome = try await run(
                EncodedCall(method: RuntimeMethod.batch, arguments: list.calls.bytes), [], by: deadline)
            let outcomes: BatchOutcomes = try registry.references.scope.value(in: try outcome.value)
            state.withLock { $0.window.note(outcomes.all) }
            for (update, outcome) in zip(updates, try outcomes.checked(count: updates.count)) {
                update.reply.answer(with: outcome)
            }
        } catch let error as LockstepError where updates.count > 1 && error.mayConcernOneCall {
            for update in updates where !update.reply.isAnswered { await send([update]) }
        } catch {
            for update in updates { update.reply.fail(error) }
        }
    }

    // MARK: - The session

    /// Runs an update in the session, once, and returns its outcome.
    private func run(_ call: EncodedCall, _ baggage: [UInt8], by deadline: Int64) async throws -> EncodedOutcome {
        while true {
            let session = try await openSession(by: deadline)
            let sequence = state.withLock { state in
                defer { state.nextSequence += 1 }
                return state.nextSequence
            }
            let message = CallArguments.ofClient(
                call.method, ClientCallID(session: session, sequence: sequence, settled: sequence), baggage: baggage,
                arguments: call.arguments, stamp: registry.clock.present.nanoseconds)
            var mayHaveRun = false
            do {
                return try await order(message, by: deadline, &mayHaveRun).outcome
            } catch let error as LockstepError {
                if error.code == .sessionExpired { state.withLock { $0.session = nil } }
                guard !mayHaveRun else {
                    throw (error.code == .outcomeUnknown ? error : .unknown(after: error)).naming(
                        CallID(.client(session, sequence: sequence)))
                }
                guard error.code == .sessionExpired else { throw error }
            }
        }
    }

    /// Returns the session. The group ends it when this node has made no call for a while.
    private func openSession(by deadline: Int64) async throws -> SessionKey {
        if let session = state.withLock(\.session) { return session }
        let nonce = randomNumber()
        let caller = namesMember ? SessionCaller.member(CallerContext(registry.view.me)) : nil
        let answer = try await order(
            .open(nonce: nonce, timeout: Self.sessionTimeout.nanoseconds, caller: caller), by: deadline)
        let session = SessionKey(opened: answer.version, nonce: nonce)
        state.withLock {
            $0.session = session
            $0.nextSequence = 0
        }
        guard keepsSession else { return session }
        Task { [weak self] in
            // After an error the session expires. The next update learns that before it runs, and opens a new session.
            repeat {
                try await sleep(for: Self.sessionTimeout / 3)
            } while (try? await self?.order(
                .alive(session), by: Self.sessionTimeout.deadline)) != nil
        }
        return session
    }

    /// Puts an event of a session into the group's order. It runs no method of the actor, so a caller can simply try again.
    func order(_ record: SessionRecord, by deadline: Int64) async throws -> ClientAnswer {
        var mayHaveRun = false
        do {
            return try await order(
                .ofSession(record, stamp: registry.clock.present.nanoseconds), by: deadline, &mayHaveRun)
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            throw Self.unsent
        }
    }

    private func order(_ message: CallArguments, by deadline: Int64, _ mayHaveRun: inout Bool) async throws
        -> ClientAnswer
    {
        try await retrying(by: deadline) { member in
            do {
                let answer = try await CallRelay.send(
                    message, to: queue.group, of: type, through: member, by: deadline, from: registry)
                return try WireReader.value(in: answer)
            } catch let error as LockstepError where error.code == .outcomeUnknown {
                mayHaveRun = true
                throw error
            }
        }
    }

    /// Makes attempts through one member after the other.
    private func retrying<Value>(
        by deadline: Int64, except final: LockstepError.Code? = nil,
        _ attempt: (ClusterView.Member) async throws -> Value
    ) async throws -> Value {
        var failures = 0
        while true {
            do {
                let (known, turn) = state.withLock { ($0.member, $0.turn) }
                let member =
                    if let known { known } else {
                        try await CallRelay.sender(in: queue.group, turn: turn, from: registry)
                    }
                if known == nil { state.withLock { $0.member = member } }
                return try await attempt(member)
            } catch let error as LockstepError where error.isUnavailable || error.isMemberOut {
                guard error.code != final else { throw error }
                if let failure = queue.state.withLock({ $0.failure }) { throw failure }
                state.withLock {
                    $0.turn = $0.turn + 1
                    $0.member = nil
                }
                // A member that has lost its replica is followed by another at once.
                let pause = Duration.microseconds(failures == 0 ? 0 : 250 << min(failures, 8))
                guard pause.deadline < deadline else { throw error }
                try await sleep(for: pause)
                failures += 1
            }
        }
    }

    // MARK: - Queries

    /// Lets a member with a replica answer a query, as of a point in the history if one is given.
    func ask(_ query: OutgoingQuery, at point: PastPoint? = nil) {
        guard case .call(let payload) = query.content else { return }
        Task(executorPreference: PollerTasks(queue.poller)) { [self] in
            do {
                // A query that was lost with its member may have crashed it, and would crash the next member too.
                let answer = try await retrying(by: query.deadline, except: .noAnswer) {
                    member in
                    try await registry.calls.make(call(payload, for: query, at: point, to: member))
                }
                query.reply.answer(with: ReplyOutcome(EncodedOutcome(answer), in: registry.references.scope))
            } catch {
                query.reply.fail(error)
            }
        }
    }

    private func call(_ payload: [UInt8], for query: OutgoingQuery, at point: PastPoint?, to member: ClusterView.Member)
        -> MemberCalls.OutgoingCall
    {
        var call = CallArguments()
        payload.withUnsafeBytes { bytes in
            guard let header = CallHeader(bytes) else { preconditionFailure("a query of this node must have a header") }
            call.begin(
                header.method, as: .askedQuery, question: registry.calls.nextQuestion(),
                baggage: Array(header.baggage(in: bytes)))
            call.add(encodedBytes: Array(header.arguments(in: bytes)))
        }
        let bytes = MemberCallBytes(
            group: queue.group, view: registry.view.number, way: query.way == .readIndex ? .ordered : query.way,
            point: point, patience: max(0, query.deadline - now()), payload: call.bytes)
        return MemberCalls.OutgoingCall(member: member, bytes: bytes, isQuery: true, deadline: query.deadline)
    }
}

extension LockstepError {
    /// True if a batch that was refused with this error may have calls that would be accepted alone.
    package var mayConcernOneCall: Bool {
        [.methodUnavailable, .overloaded, .decodingFailed, .schemaMismatch].contains(code)
    }
}
