import LockstepFabric
import LockstepProtocol
import Logging

// The results that a canary holds back, and the message in which a canary's process ended.
extension ActorReplica {
    package func holdResults() {
        guard !counts.value.isHeld else { return }
        counts.value.isHeld = true
        // One by one: sharing the array would make the next update copy it.
        for place in counts.value.executed.indices { counts.value.shown[place] = counts.value.executed[place] }
        queue.changes.hold()
        queue.waiters.hold()
    }

    package func showResults() {
        counts.value.isHeld = false
        queue.changes.show()
        queue.waiters.show()
        while let (answer, question) = heldAnswers.value.popLast() {
            queue.questions.note(answer, to: question, from: system.place)
        }
    }

    /// Passes over a message, as every replica does at this place: the process of the canary ended while it ran there.
    package func skip(_ message: OrderedMulticast.Message, _ waiting: InFlight?) {
        if MessagePart(message.payload)?.isExtra != true {
            counts.value.executed[message.sender] += 1
            counts.value.noteSkipped(of: message.sender)
        }
        guard let header = CallHeader(message.payload) else {
            // The message is only the position of ordered reads, which the canary has not run.
            if case .queries(let queries) = waiting { for query in queries { queue.ask(query) } }
            return
        }
        let error = Self.skipped("\"\(Self.name(of: header.method))\"")
        nonisolated(unsafe) let replica = self
        let reply: PendingReply? = if case .reply(let reply) = waiting { reply } else { nil }
        if header.kind == .timer, let place: EffectID.Place = try? header.origin(of: message.payload) {
            report(skippedTimer: place, error)
        } else {
            actor.inIsolation { replica.settle(header, message.payload, from: message.sender, error, reply, on: $0) }
        }
        guard MessagePart(message.payload)?.isLast != false else { return }
        logger.error(
            "an update was not run, because the process of another replica ended while it ran it",
            metadata: ["method": "\(Self.name(of: header.method))", "bytes": "\(message.payload.count)"])
        reply?.fail(header.kind == .session || header.kind == .clientCall ? Self.skippedSession : error)
    }

    /// Replaces a skipped timer by a timer that tells the actor of the failure. The handler thus runs on the next canary first.
    ///
    /// If that second timer is skipped too, it is dropped, so that a handler that crashes does not end one process after the other.
    private func report(skippedTimer place: EffectID.Place, _ error: LockstepError) {
        guard let timer = system.withEffects({ $0.timers.take(place) }), !timer.reportsFailure else { return }
        let failure = PlacedOutcome(place: place, outcome: EncodedOutcome(reason: error.message, code: error.code))
        var message = CallArguments()
        message.begin(CallHeader(.call, method: RuntimeMethod.completion, stamp: timer.due.nanoseconds))
        message.add(encodedBytes: WireWriter.bytes(ofPlain: failure))
        system.withEffects { $0.timers.putBack(Timers.Timer(due: timer.due, call: message.bytes), at: place) }
    }

    /// Removes the state that would cause the message to be sent again. Answers a call whose outcome the state keeps:
    /// an earlier attempt at it may have run.
    func settle(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, from place: Int, _ error: LockstepError,
        _ reply: PendingReply?,
        on actor: isolated Actor
    ) {
        let system = actor.actorSystem
        system.skipError = error
        defer { system.skipError = nil }
        // A malformed message changes nothing when it runs, so it leaves nothing to remove.
        switch header.kind {
        case .call, .askedUpdate, .askedQuery, .answer, .report, .tick, .search, .readPart, .descriptor: break
        case .part:
            // Only the last part runs any of the user's code, so the others are kept.
            guard let part = MessagePart(payload), case let sender = system.member(place).incarnation,
                let whole = system.withEffects({ $0.parts.add(part, from: sender) }),
                let inner = CallHeader(whole.filled)
            else { break }
            withExtendedLifetime(whole) { settle(inner, whole.filled, from: place, error, reply, on: actor) }
            if inner.kind == .clientCall { reply?.fail(Self.skippedSession) }
        case .timer:
            if let timer: EffectID.Place = try? header.origin(of: payload) {
                skip(timer: timer, on: actor)
            }
        case .done:
            if let done: DoneEffect = try? header.content(of: payload) { noteDone(done, on: actor) }
        case .forwarded:
            guard let origin: ForwardedCalls.Origin = try? header.origin(of: payload) else { break }
            runProtocolCalls(header, payload, from: origin, on: actor)
            let outcomes = system.withEffects { $0.forwarded.skip(origin, because: error.message) }
            reply?.succeed(WireWriter.bytes(ofPlain: outcomes))
        case .session:
            switch try? header.content(of: payload) as SessionRecord {
            case .due(let key, let heard): _ = system.withEffects { $0.sessions.expire(key, heard: heard) }
            case .close(let key): _ = system.withEffects { $0.sessions.close(key) }
            default: break
            }
        case .clientCall:
            guard let id = ClientCallID(header.baggage(in: payload)) else { break }
            let outcome = system.withEffects { $0.sessions.skip(id, with: EncodedOutcome(.failure(error)), at: now()) }
            if let outcome { reply?.succeed(ClientAnswer(version: system.version, outcome: outcome)) }
        }
    }

    private func skip(timer place: EffectID.Place, on actor: isolated Actor) {
        guard let timer = system.withEffects({ $0.timers.take(place) }) else { return }
        timer.call.withUnsafeBytes { payload in
            guard let header = CallHeader(payload) else { return }
            runIfOfProtocol(header.method, header.arguments(in: payload), on: actor)
        }
    }

    /// Runs the messages of other shards among some skipped calls, unless these messages have run before.
    private func runProtocolCalls(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, from origin: ForwardedCalls.Origin,
        on actor: isolated Actor
    ) {
        let last = system.withEffects { $0.forwarded.lastPlace(of: origin) }
        var places = origin.places[...]
        CallList.forEach(of: header.method, in: header.arguments(in: payload)) { method, arguments in
            guard let place = places.popFirst() else { return }
            if let last, place <= last { return }
            if method == RuntimeMethod.completion { return noteCompletion(arguments, on: actor) }
            runIfOfProtocol(method, arguments, on: actor)
        }
    }

    private func runIfOfProtocol(
        _ method: UInt32, _ arguments: UnsafeRawBufferPointer, on actor: isolated Actor
    ) {
        guard system.protocolMethods.contains(method) else { return }
        // These methods have no result, and a shard logs their errors itself.
        _ = actor.run(method, arguments)
    }

    /// The error for a skipped message of a client's session. The client sends that message again.
    private static var skippedSession: LockstepError {
        LockstepError(.notExecuted, "A replica was lost while it ran a message of the client's session.")
    }

    static func skipped(_ method: String) -> LockstepError {
        LockstepError(
            .replicaCrashed,
            """
            \(method) was not run, because the process of a replica ended while running it. If the method crashed that \
            process, the same call will crash another: fix the method before you repeat the call.
            """)
    }
}
