import DequeModule
@_spi(Services) import LockstepEngine
import Synchronization

/// The channel through which any task of a client calls a group.
final class ClientChannel: ClientCalling {
    /// The limit of unanswered updates; a caller that reaches it suspends until the oldest is answered.
    private static let begunMax = 256

    let core: ClientCore
    let group: GroupID
    let schema: ActorSchema
    private let kinds: [UInt32: ActorSchema.Method.Kind]
    let actorSystem: LockstepSystem
    let referenceMethods = ReferenceMethods()
    /// The calls that were begun and not yet awaited.
    private let begun = Mutex<Deque<PendingReply>>([])
    private let state: Mutex<State>
    private let makeSession: @Sendable () -> ClientSession
    /// True if a call opens another session after the present session has expired.
    let renews: Bool

    private struct State {
        var session: ClientSession
        /// The number of the session's next update.
        var nextSequence: UInt64 = 0
        /// The task that opens the next session.
        var renewal: Task<Void, any Error>?
        /// The code that runs under the session's holds.
        var holder: WeakHolder?
    }

    private struct WeakHolder {
        weak var value: (any Holder)?
    }

    init(
        _ client: Client, _ group: GroupID, _ schema: ActorSchema, _ policy: Client.MemberPolicy, changesKept: Int,
        renews: Bool,
        decode: @escaping @Sendable ([UInt8]) throws -> any Sendable
    ) {
        core = client.core
        actorSystem = client.actorSystem
        self.group = group
        self.schema = schema
        kinds = schema.methodsByNumber.mapValues(\.kind)
        let bytes = WireWriter.bytes(ofPlain: schema)
        self.renews = renews
        makeSession = {
            ClientSession(
                group, policy, schema: bytes, changes: ClientChanges(ChangeFeed(kept: changesKept), decode: decode))
        }
        state = Mutex(State(session: makeSession()))
    }

    var session: ClientSession { state.withLock(\.session) }

    // Closes the session when the last handle is released.
    deinit { submit(.close, PendingReply(), deadline: core.configuration.callTimeout.deadline) }

    var referenceScope: ReferenceScope { core.referenceScope }
    var clientName: String { core.configuration.name }
    var callTimeout: Duration { core.configuration.callTimeout }
    var silence: Int64 { session.silence }
    var members: [ClusterView.Member] { core.orders.members }

    /// True once the group is known to be deleted.
    var isDeleted: Bool { session.isOfDeletedGroup.load(ordering: .acquiring) }

    func open(as identity: SessionKey?) async throws { try await open(session, as: identity) }

    /// Lets the first call of a new channel open a session, as the first call after an expired session does.
    func openAtFirstCall() {
        assert(renews, "only a channel that renews its session can open it later")
        session.end(because: LockstepError(.sessionExpired, "The client has no session with \"\(group)\" yet."))
    }

    private func open(_ session: ClientSession, as identity: SessionKey?) async throws {
        guard session.schema.count <= ClientLimit.changeBytesMax else {
            throw LockstepError(
                .messageTooLarge,
                "The description of the actor takes \(session.schema.count) bytes; the limit for a client is \(ClientLimit.changeBytesMax). Split the actor."
            )
        }
        let reply = PendingReply(onCancel: .ends)
        let content = ClientCall.Content.open(nonce: randomNumber(), identity: identity)
        core.orders.give(.submit(call(content, reply, in: session, deadline: nil)))
        _ = try await reply.value(as: ClientAnswer.self)
    }

    /// Returns the schema with which a member hosts the group. The session need not be open.
    func hostedSchema() async throws -> ActorSchema {
        let reply = PendingReply(onCancel: .ends)
        submit(.schema, reply)
        return try WireReader.value(in: try await reply.value(as: ClientAnswer.self).outcome.value)
    }

    private func submit(_ content: ClientCall.Content, _ reply: PendingReply, deadline: Int64? = nil) {
        core.orders.give(.submit(call(content, reply, in: session, deadline: deadline)))
    }

    private func call(_ content: ClientCall.Content, _ reply: PendingReply, in session: ClientSession, deadline: Int64?)
        -> ClientCall
    {
        ClientCall(content, reply, in: session, deadline: deadline ?? core.configuration.callTimeout.deadline)
    }

    func abandon() { core.orders.give(.abandon(session)) }

    // MARK: - From one session to the next

    func register(_ holder: any Holder) { state.withLock { $0.holder = WeakHolder(value: holder) } }

    nonisolated(nonsending) func renewExpiredSession(within timeout: Int64) async throws {
        let renewal = state.withLock { state -> Task<Void, any Error>? in
            guard renews, state.session.hasExpired.load(ordering: .acquiring) else { return nil }
            if state.renewal == nil { state.renewal = Task.detached { try await self.openNextSession() } }
            return state.renewal
        }
        guard let renewal else { return }
        // A caller that gives up stops waiting, and the other callers wait on.
        let reply = PendingReply(onCancel: .ends)
        Task { reply.succeed(await renewal.result) }
        do {
            let limit = timeout == .max ? callTimeout : .nanoseconds(timeout)
            try await reply.value(as: Result<Void, any Error>.self, within: limit, or: "No member has answered.") {}
                .get()
        } catch let error as LockstepError where error.mayHaveRun || error.code == .timedOut {
            throw LockstepError(
                .notExecuted,
                "The call was not sent, because no member has opened a session with \"\(group)\" in time. Check that the members run and host that name, and try again.",
                cause: error)
        }
    }

    private func openNextSession() async throws {
        defer { state.withLock { $0.renewal = nil } }
        // The holds of the previous session would look confirmed again.
        state.withLock(\.holder)?.value?.cancelAll()
        let next = makeSession()
        try await open(next, as: nil)
        state.withLock { state in
            state.session = next
            state.nextSequence = 0
        }
    }

    /// Runs a call. If it does not run because its session has expired, it runs in the next session, with the rest of its time.
    private nonisolated(nonsending) func inSession<Value>(
        within timeout: Int64, _ call: nonisolated(nonsending) (_ timeout: Int64) async throws -> Value
    ) async throws -> Value {
        let deadline = Self.deadline(timeout)
        var rest: Int64 { deadline.map { max(0, $0 - now()) } ?? .max }
        let session = session
        do {
            return try await call(timeout)
        } catch let error as LockstepError where error.code == .sessionExpired && renews {
            // Otherwise the method itself has thrown the error.
            guard session.hasExpired.load(ordering: .acquiring) else { throw error }
            try await renewExpiredSession(within: rest)
            return try await call(rest)
        }
    }

    // MARK: - Calls

    nonisolated(nonsending) func run(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [UInt8] {
        try await inSession(within: timeout) { timeout in
            let (call, update) = try submitUpdate(method, within: timeout, arguments)
            core.orders.receiveAnswer(to: call)
            return try await update.result()
        }
    }

    private func submitUpdate(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) throws -> (call: ClientCall, update: ClientUpdate) {
        try Task.checkCancellation()
        let arguments = try encode(arguments)
        // Under the lock, so that the loop gets updates in the order of their numbers.
        return state.withLock { state in
            let next = state.nextSequence
            state.nextSequence += 1
            let call = call(
                .update(sequence: next, method: method, arguments: arguments), PendingReply(), in: state.session,
                deadline: Self.deadline(timeout))
            core.orders.send(call)
            let id = state.session.key.map { CallID(.client($0, sequence: next)) }
            return (call, ClientUpdate(reply: call.reply, id: id, scope: referenceScope))
        }
    }

    private static func deadline(_ timeout: Int64) -> Int64? {
        timeout == .max ? nil : now().deadline(after: timeout)
    }

    func outcome(of call: CallID, within timeout: Int64) async throws -> CallID.Outcome {
        try await inSession(within: timeout) { timeout in
            let reply = PendingReply(onCancel: .ends)
            submit(.outcome(of: call), reply, deadline: Self.deadline(timeout))
            return try WireReader.value(in: try await reply.value(as: ClientAnswer.self).outcome.value)
        }
    }

    nonisolated(nonsending) func begin(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> ClientUpdate {
        let first = begun.withLock { begun in
            while begun.first?.isAnswered == true { begun.removeFirst() }
            return begun.count >= Self.begunMax ? begun.first : nil
        }
        // In a task of its own, so that cancelling this one does not end that call.
        // The caller of that update gets its error.
        if let first { await Task { _ = try? await first.value(as: ClientAnswer.self) }.value }
        try await renewExpiredSession(within: timeout)
        let update = try submitUpdate(method, within: timeout, arguments).update
        begun.withLock { $0.append(update.reply) }
        return update
    }

    nonisolated(nonsending) func ask(
        _ member: ClusterView.Member?, _ method: UInt32, _ consistency: Consistency, within timeout: Int64,
        _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [UInt8] {
        let target = member.map { ClientQuestion.Target.one($0.incarnation) } ?? .any
        let outcome = try await inSession(within: timeout) {
            try await begin(target, method, consistency, within: $0, arguments).value(as: ClientAnswer.self).outcome
        }
        return try referenceScope.run { try outcome.value }
    }

    nonisolated(nonsending) func ask(
        _ method: UInt32, at point: PastPoint, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [UInt8] {
        let outcome = try await inSession(within: timeout) {
            try await begin(.any, method, .linearizable, at: point, within: $0, arguments).value(as: ClientAnswer.self)
                .outcome
        }
        return try referenceScope.run { try outcome.value }
    }

    nonisolated(nonsending) func ask(
        _ call: EncodedCall, _ mode: QueryMode, _ consistency: Consistency, within timeout: Int64
    ) async throws -> [UInt8] {
        let outcome = try await inSession(within: timeout) {
            let reply = try begin(.any, call.method, consistency, mode, within: $0) {
                $0.add(encodedBytes: call.arguments)
            }
            return try await reply.value(as: ClientAnswer.self).outcome
        }
        return try referenceScope.run { try outcome.value }
    }

    nonisolated(nonsending) func askAll(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [MemberAnswer] {
        try await inSession(within: timeout) {
            try await begin(.all, method, .linearizable, within: $0, arguments).value()
        }
    }

    private func begin(
        _ target: ClientQuestion.Target, _ method: UInt32, _ consistency: Consistency, _ mode: QueryMode? = nil,
        at point: PastPoint? = nil,
        within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) throws -> PendingReply {
        try Task.checkCancellation()
        let kind = kinds[method]
        guard kind == .query || target != .any && kind == .direct else {
            throw LockstepError(
                .unsupported, "The method \(ActorSchema.text(ofNumber: method)) is not a query: call it as an update."
            )
        }
        let isQuery = kind == .query
        let question = ClientQuestion(
            target: target, isQuery: isQuery, way: isQuery ? consistency.way : .local, mode: mode, point: point,
            method: method,
            arguments: try encode(arguments))
        let reply = PendingReply(onCancel: isQuery ? .ends : .leavesUnknown)
        let call = call(.ask(question), reply, in: session, deadline: Self.deadline(timeout))
        core.orders.send(call)
        core.orders.receiveAnswer(to: call)
        return reply
    }

    private func encode(_ arguments: (inout CallArguments) throws -> Void) throws -> [UInt8] {
        try CallInterception.checkAbsence()
        return try withUnsafeTemporaryAllocation(byteCount: 256, alignment: 8) { scratch in
            var call = CallArguments(lent: scratch)
            try call.addAll(arguments, within: core.orders.valueLimit.withLock { $0 })
            return call.bytes
        }
    }

    // MARK: - Changes

    func watch(after cursor: ChangeCursor?) -> ChangeFeed {
        let session = session
        if session.changes.begin(after: cursor) {
            core.orders.give(.submit(call(.watch, PendingReply(), in: session, deadline: .max)))
        }
        return session.changes.feed
    }

    func presentCursor(within timeout: Int64) async throws -> ChangeCursor {
        let answer = try await inSession(within: timeout) { timeout in
            let reply = PendingReply(onCancel: .ends)
            submit(.keep, reply, deadline: Self.deadline(timeout))
            return try await reply.value(as: ClientAnswer.self)
        }
        return .end(of: answer.version, in: answer.history)
    }
}
