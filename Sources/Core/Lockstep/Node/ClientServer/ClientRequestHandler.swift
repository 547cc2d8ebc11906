import LockstepFabric
import Synchronization

/// Executes clients' requests on a member.
package struct ClientRequestHandler: Sendable {
    let node: String
    let registry: GroupRegistry

    package init(node: String, registry: GroupRegistry) {
        self.node = node
        self.registry = registry
    }

    typealias Reply = @Sendable (ClientMessage) -> Void

    /// Begins a short update or query without a task. Returns false, and does nothing, if the request may have to wait.
    ///
    /// The calling thread never runs the actor's code, because a method that hangs would then keep the node from leaving.
    func beginAtOnce(
        _ request: ClientRequest, as number: UInt64, through channel: CallChannel, _ reply: @escaping Reply
    ) throws -> Bool {
        guard !mayLackState(channel) else { return false }
        switch request {
        case .query(let call):
            try ask(call, number, reply)
            return true
        case .update(_, let id, let timeout, let method, let baggage, let arguments)
        where !channel.queue.throttle.isClosed:
            try checkCalls(arguments, of: method, channel)
            let deadline = channel.deadline(forClientWith: timeout, bytes: arguments.count)
            let sent = try withUnsafeTemporaryAllocation(byteCount: 512, alignment: 8) { scratch in
                try channel.queue.trySend(
                    .ofClient(
                        method, id, baggage: baggage, arguments: arguments, stamp: channel.clock.nanoseconds,
                        lent: scratch),
                    for: .pipelining(deadline: deadline))
            }
            guard let sent else { return false }
            sent.whenAnswered { reply(.outcome(number, of: sent)) }
            return true
        default: return false
        }
    }

    /// Begins a request. Returns when the request has its place in the order, and calls `reply` when it is done.
    func begin(_ request: ClientRequest, as number: UInt64, _ reply: @escaping Reply) async {
        do {
            try await checkRestored(for: request)
            switch request {
            case .open(let group, let nonce, let timeout, let schema, let identity):
                let channel = try registry.channel(to: group)
                try check(schema, channel)
                try await checkLoaded(channel)
                let caller = identity.map(SessionCaller.client)
                try await order(.open(nonce: nonce, timeout: timeout, caller: caller), channel, number, reply)
            case .update(let group, let id, let timeout, let method, let baggage, let arguments):
                let channel = try registry.channel(to: group)
                try checkCalls(arguments, of: method, channel)
                let deadline = channel.deadline(forClientWith: timeout, bytes: arguments.count)
                try await channel.queue.throttle.pass(by: deadline, in: group)
                try await order(
                    .ofClient(method, id, baggage: baggage, arguments: arguments, stamp: channel.clock.nanoseconds),
                    channel, timeout: timeout, number, reply)
            case .query(let call): try ask(call, number, reply)
            case .all(let call): try await askAll(call, number, reply)
            case .keep(let group, let key), .watch(let group, let key, _):
                // A watch needs a living session: its version would mean nothing in another history.
                try await order(.alive(key), try registry.channel(to: group), number, reply)
            case .close(let group, let key):
                try await order(.close(key), try registry.channel(to: group), number, reply)
            case .schema(let group):
                let schema = WireWriter.bytes(ofPlain: try registry.channel(to: group).schema)
                reply(.answer(number, ClientAnswer(version: 0, outcome: .result(schema))))
            case .outcome(let group, let call): try findOutcome(of: call, in: group, number, reply)
            }
        } catch {
            reply(.refusal(number, because: error))
        }
    }

    private func order(
        _ record: SessionRecord, _ channel: CallChannel, _ number: UInt64, _ reply: @escaping Reply
    ) async throws {
        try await order(
            try .ofSession(record, stamp: channel.clock.nanoseconds), channel, timeout: .max, number, reply)
    }

    private func order(
        _ message: CallArguments, _ channel: CallChannel, timeout: Int64, _ number: UInt64, _ reply: @escaping Reply
    ) async throws {
        let deadline = channel.deadline(forClientWith: timeout, bytes: message.byteCount)
        let pending = try await channel.queue.send(message, for: .pipelining(deadline: deadline))
        pending.whenAnswered { reply(.outcome(number, of: pending)) }
    }

    private func findOutcome(of call: CallID, in group: GroupID, _ number: UInt64, _ reply: @escaping Reply) throws {
        let channel = try registry.channel(to: group)
        if let refusal = channel.queue.refusal { throw refusal }
        Task {
            do {
                let outcome = try WireWriter.bytes(of: try await channel.outcome(of: call))
                reply(.answer(number, ClientAnswer(version: 0, outcome: .result(outcome))))
            } catch {
                reply(.refusal(number, because: error))
            }
        }
    }

    private func ask(_ bytes: MemberCallBytes, _ number: UInt64, _ reply: @escaping Reply) throws {
        let channel = try registry.channel(to: bytes.group)
        if let refusal = channel.queue.refusal { throw refusal }
        let view = registry.view
        let call = MemberCall(
            caller: view.me.incarnation, group: bytes.group, view: view.number, way: bytes.way, mode: bytes.mode,
            deadline: now().deadline(after: bytes.patience), payload: bytes.payload
        ) { answer in
            switch answer {
            case .answered(let answer):
                reply(.answer(number, ClientAnswer(version: 0, outcome: EncodedOutcome(answer))))
            case .refused(let reason):
                reply(.refusal(number, because: LockstepError(.notExecuted, "The member did not run it: \(reason)")))
            }
        }
        guard let point = bytes.point else {
            if !channel.queue.poller.run({ $0.serve(call) }) { throw LockstepError.hasLeft }
            return
        }
        channel.answer(call, at: point) { reply(.refusal(number, because: $0)) }
    }

    private func askAll(_ bytes: MemberCallBytes, _ number: UInt64, _ reply: @escaping Reply) async throws {
        let channel = try registry.channel(to: bytes.group)
        let asked = try await channel.beginAsking(bytes)
        Task {
            do {
                let answers = try await channel.answers(to: asked)
                // A member that is out of the cluster did not wait for the others.
                if let refusal = channel.queue.refusal { throw LockstepError.unknown(after: refusal) }
                for (member, answer) in answers {
                    reply(.said(number, rank: member.rank, MeshNode(member), EncodedOutcome(answer)))
                }
                reply(.answer(number, ClientAnswer(version: 0, outcome: .result([]))))
            } catch {
                reply(.refusal(number, because: error))
            }
        }
    }

    /// Refuses a request that would wait until this replica has its state, so that the client asks another member.
    private func checkRestored(for request: ClientRequest) async throws {
        if case .schema = request { return }
        let channel = try registry.channel(to: request.group)
        guard !request.isLocal, mayLackState(channel) else { return }
        let isServedElsewhere = isServedElsewhere(channel)
        let progress: String? = try await channel.onPoller { loop, groupIndex in
            .some(loop.groupTable.value[groupIndex]?.value.backlog == nil ? nil : loop.progress(of: channel.group))
        }
        guard isServedElsewhere || progress != nil else { return }
        let reason = progress ?? "Its replica has not caught up with the other members yet."
        throw LockstepError(.notExecuted, "The member \"\(node)\" did not run the call. \(reason)")
    }

    /// Returns false for a usual request, which need not ask the poller about the replica.
    private func mayLackState(_ channel: CallChannel) -> Bool {
        guard channel.options.durability != .inMemory, channel.options.sends else { return false }
        return isServedElsewhere(channel) || channel.queue.state.withLock { $0.ring == nil }
    }

    /// A member that has just hosted the group has not begun to load it, and a loaded member still has to catch up.
    private func isServedElsewhere(_ channel: CallChannel) -> Bool {
        channel.queue.isServedElsewhere.load(ordering: .relaxed) && channel.queue.refusal == nil
    }

    /// Refuses a new session while the replica loads, so that the client can report the reason at its deadline.
    private func checkLoaded(_ channel: CallChannel) async throws {
        guard channel.options.durability != .inMemory else { return }
        let progress: String? = try await channel.onPoller { loop, groupIndex in
            .some(
                (loop.replica(groupIndex: groupIndex) as? DurableReplica)?.load.flatMap { _ in
                    loop.progress(of: channel.group)
                })
        }
        if let progress {
            throw LockstepError(.notExecuted, "The member \"\(node)\" has opened no session. \(progress)")
        }
    }

    private func checkCalls(_ arguments: [UInt8], of method: UInt32, _ channel: CallChannel) throws {
        try arguments.withUnsafeBytes { try CallList.forEach(of: method, in: $0) { try check($1, of: $0, channel) } }
    }

    private func check(_ arguments: UnsafeRawBufferPointer, of method: UInt32, _ channel: CallChannel) throws {
        guard let described = channel.method(method), described.kind == .update else { throw Self.noUpdate(method) }
        // In a log, a call that cannot be decoded would keep every later build from loading it.
        // The error below replaces that of the check.
        guard channel.options.durability != .inMemory, (try? described.parameters.check(arguments)) == nil else {
            return
        }
        throw LockstepError(
            .decodingFailed,
            "The member cannot decode the arguments of \"\(described.name)\", which did not run. Use a client of the members' release."
        )
    }

    private func check(_ schema: [UInt8], _ channel: CallChannel) throws {
        let theirs: ActorSchema = try WireReader.value(in: schema)
        guard let difference = theirs.difference(asClientOf: channel.schema, named: node) else { return }
        throw LockstepError(
            .schemaMismatch,
            """
            The group "\(channel.group)" has an actor that is incompatible with the client's: \(difference). Run a \
            release of the client that agrees, or call another group.
            """
        )
    }

    private static func noUpdate(_ method: UInt32) -> LockstepError {
        LockstepError(
            .schemaMismatch,
            """
            The group's actor has no update \(ActorSchema.text(ofNumber: method)) in this release. Use a client of the \
            members' release.
            """)
    }
}

extension ClientMessage {
    /// Returns the message for the outcome of an ordered request, which must be there.
    fileprivate static func outcome(_ number: UInt64, of reply: PendingReply) -> ClientMessage {
        do { return .answer(number, try reply.outcome()) } catch { return .refusal(number, because: error) }
    }

    /// Returns the message that tells a client that its request was not run, or that the outcome is unknown.
    static func refusal(_ number: UInt64, because error: any Error) -> ClientMessage {
        let error = error as? LockstepError ?? LockstepError(.notExecuted, "The member did not run it: \(error)")
        return .refusal(number, code: error.code.description, sentence: error.message.cutToSentence)
    }
}
