import DequeModule
import Synchronization

/// The channel through which any task of a client calls a group.
final class ClientChannel: ClientCalling {
    /// The limit of unanswered updates; a caller that reaches it suspends until the oldest is answered.
    private static let begunMax = 256

    let core: ClientCore
    let group: GroupID
    let session: ClientSession
    let schema: ActorSchema
    private let kinds: [UInt32: ActorSchema.Method.Kind]
    let actorSystem: LockstepSystem
    let referenceMethods = ReferenceMethods()
    /// The calls that were begun and not yet awaited.
    private let begun = Mutex<Deque<PendingReply>>([])
    /// The number of the next update.
    private let nextSequence = Mutex<UInt64>(0)

    init(
        _ client: Client, _ group: GroupID, _ schema: ActorSchema, _ policy: MemberPolicy, changes: ChangeFeed,
        decode: @escaping @Sendable ([UInt8]) throws -> any Sendable
    ) {
        core = client.core
        actorSystem = client.actorSystem
        self.group = group
        self.schema = schema
        kinds = schema.methodsByNumber.mapValues(\.kind)
        let bytes = WireWriter.bytes(ofPlain: schema)
        session = ClientSession(group, policy, schema: bytes, changes: ClientChanges(changes, decode: decode))
    }

    // Closes the session when the last handle is released.
    deinit { submit(.close, PendingReply(), deadline: core.configuration.callTimeout.deadline) }

    var referenceScope: ReferenceScope { core.referenceScope }
    var clientName: String { core.configuration.name }
    var callTimeout: Duration { core.configuration.callTimeout }
    var silence: Int64 { session.silence }
    var members: [ClusterView.Member] { core.orders.members }

    func open(as identity: SessionKey? = nil) async throws {
        guard session.schema.count <= ClientLimit.changeBytesMax else {
            throw LockstepError(
                .messageTooLarge,
                "The description of the actor takes \(session.schema.count) bytes; the limit for a client is \(ClientLimit.changeBytesMax). Split the actor."
            )
        }
        let reply = PendingReply(onCancel: .ends)
        submit(.open(nonce: randomNumber(), identity: identity), reply)
        _ = try await reply.value(as: ClientAnswer.self)
    }

    /// Returns the schema with which a member hosts the group. The session need not be open.
    func hostedSchema() async throws -> ActorSchema {
        let reply = PendingReply(onCancel: .ends)
        submit(.schema, reply)
        return try WireReader.value(in: try await reply.value(as: ClientAnswer.self).outcome.value)
    }

    private func submit(_ content: ClientCall.Content, _ reply: PendingReply, deadline: Int64? = nil) {
        core.orders.give(.submit(call(content, reply, deadline: deadline)))
    }

    private func call(_ content: ClientCall.Content, _ reply: PendingReply, deadline: Int64?) -> ClientCall {
        ClientCall(content, reply, in: session, deadline: deadline ?? core.configuration.callTimeout.deadline)
    }

    func abandon() { core.orders.give(.abandon(session)) }

    // MARK: - Calls

    func send(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) throws -> ClientUpdate {
        let (call, update) = try submitUpdate(method, within: timeout, arguments)
        core.orders.receiveAnswer(to: call)
        return update
    }

    private func submitUpdate(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) throws -> (call: ClientCall, update: ClientUpdate) {
        try Task.checkCancellation()
        let arguments = try encode(arguments)
        // Under the lock, so that the loop gets updates in the order of their numbers.
        return nextSequence.withLock { next in
            defer { next += 1 }
            let call = call(
                .update(sequence: next, method: method, arguments: arguments), PendingReply(),
                deadline: Self.deadline(timeout))
            core.orders.send(call)
            let id = session.key.map { CallID(.client($0, sequence: next)) }
            return (call, ClientUpdate(reply: call.reply, id: id, scope: referenceScope))
        }
    }

    private static func deadline(_ timeout: Int64) -> Int64? {
        timeout == .max ? nil : now().deadline(after: timeout)
    }

    func outcome(of call: CallID, within timeout: Int64) async throws -> CallOutcome {
        let reply = PendingReply(onCancel: .ends)
        submit(.outcome(of: call), reply, deadline: Self.deadline(timeout))
        return try WireReader.value(in: try await reply.value(as: ClientAnswer.self).outcome.value)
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
        let update = try submitUpdate(method, within: timeout, arguments).update
        begun.withLock { $0.append(update.reply) }
        return update
    }

    nonisolated(nonsending) func ask(
        _ member: ClusterView.Member?, _ method: UInt32, _ consistency: Consistency, within timeout: Int64,
        _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [UInt8] {
        let target = member.map { ClientQuestion.Target.one($0.incarnation) } ?? .any
        let reply = try begin(target, method, consistency, within: timeout, arguments)
        let outcome = try await reply.value(as: ClientAnswer.self).outcome
        return try referenceScope.run { try outcome.value }
    }

    nonisolated(nonsending) func ask(
        _ method: UInt32, at point: PastPoint, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [UInt8] {
        let reply = try begin(.any, method, .linearizable, at: point, within: timeout, arguments)
        let outcome = try await reply.value(as: ClientAnswer.self).outcome
        return try referenceScope.run { try outcome.value }
    }

    nonisolated(nonsending) func askAll(
        _ method: UInt32, within timeout: Int64, _ arguments: (inout CallArguments) throws -> Void
    ) async throws -> [MemberAnswer] {
        try await begin(.all, method, .linearizable, within: timeout, arguments).value()
    }

    private func begin(
        _ target: ClientQuestion.Target, _ method: UInt32, _ consistency: Consistency, at point: PastPoint? = nil,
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
            target: target, isQuery: isQuery, way: isQuery ? consistency.way : .local, point: point, method: method,
            arguments: try encode(arguments))
        let reply = PendingReply(onCancel: isQuery ? .ends : .leavesUnknown)
        let call = call(.ask(question), reply, deadline: Self.deadline(timeout))
        core.orders.send(call)
        core.orders.receiveAnswer(to: call)
        return reply
    }

    private func encode(_ arguments: (inout CallArguments) throws -> Void) throws -> [UInt8] {
        try withUnsafeTemporaryAllocation(byteCount: 256, alignment: 8) { scratch in
            var call = CallArguments(lent: scratch)
            try call.addAll(arguments, within: core.orders.valueLimit.withLock { $0 })
            return call.bytes
        }
    }

    // MARK: - Changes

    func watch(after cursor: ChangeCursor?) -> ChangeFeed {
        if session.changes.begin(after: cursor) { submit(.watch, PendingReply(), deadline: .max) }
        return session.changes.feed
    }

    func presentCursor() async throws -> ChangeCursor {
        let reply = PendingReply(onCancel: .ends)
        submit(.keep, reply)
        let answer = try await reply.value(as: ClientAnswer.self)
        return .end(of: answer.version, in: answer.history)
    }
}
