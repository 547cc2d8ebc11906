import LockstepFabric
import LockstepLog
import LockstepProtocol
import Logging

/// Passes over the messages that have crashed a process: the process of a canary, or of a replica that ran an entry of its log.
final class SkippedMessages<Actor: ReplicatedActor>: MessageSkipper {
    private let instance: ActorInstance<Actor>
    private let effects: ReplicaEffects<Actor>
    private let counts: ThreadBound<ReplicaCounts>
    private let queue: SendQueue
    private let logger: Logger

    private var system: LockstepSystem { instance.system }

    init(
        _ instance: ActorInstance<Actor>, _ effects: ReplicaEffects<Actor>, _ counts: ThreadBound<ReplicaCounts>,
        _ queue: SendQueue, _ logger: Logger
    ) {
        self.instance = instance
        self.effects = effects
        self.counts = counts
        self.queue = queue
        self.logger = logger
    }

    /// Passes over a message, as every replica does at this place: the process of the canary ended while it ran there.
    func skip(_ message: OrderedMulticast.Message, _ waiting: InFlight?) {
        if MessagePart(message.payload)?.isExtra != true {
            counts.value.executed[message.sender] += 1
            counts.value.noteSkipped(of: message.sender)
        }
        guard let header = CallHeader(message.payload) else {
            // The message is only the position of ordered reads, which the canary has not run.
            if case .queries(let queries) = waiting { for query in queries { queue.ask(query) } }
            return
        }
        let name = Actor.cachedSchema.name(ofMethod: header.method)
        let error = LockstepError.skipped("\"\(name)\"")
        nonisolated(unsafe) let skipper = self
        let reply: PendingReply? = if case .reply(let reply) = waiting { reply } else { nil }
        if header.kind == .timer, let place: EffectID.Place = try? header.origin(of: message.payload) {
            report(skippedTimer: place, error)
        } else {
            instance.actor.inIsolation {
                skipper.settle(header, message.payload, from: message.sender, error, reply, on: $0)
            }
        }
        guard MessagePart(message.payload)?.isLast != false else { return }
        logger.error(
            "an update was not run, because the process of another replica ended while it ran it",
            metadata: ["method": "\(name)", "bytes": "\(message.payload.count)"])
        reply?.fail(header.kind == .session || header.kind == .clientCall ? Self.skippedSession : error)
    }

    /// Gives an update of the log its version and its time, without running its method. No caller waits: the entry is of an earlier
    /// term.
    func skip(_ entry: LogEntry, at index: UInt64, on actor: isolated Actor) {
        guard let header = CallHeader(entry.payload) else { return }
        system.begin(header, position: index, from: entry.sender)
        // The error becomes part of the state, so it omits the method's name, which may differ between releases.
        settle(
            header, entry.payload, from: entry.sender, LockstepError.skipped("Version \(system.version)"), nil,
            on: actor)
        system.end()
        counts.value.updates += 1
        logger.error(
            "an update is skipped with all its calls",
            metadata: ["in": "\(entry.method(in: Actor.cachedSchema))", "version": "\(system.version)"])
    }

    /// Logs the calls of an entry that were skipped because they had crashed the members.
    func report(_ calls: [EncodedCall]) {
        for call in calls {
            let method = Actor.cachedSchema.method(numbered: call.method)
            var metadata: Logger.Metadata = [
                "method": "\(Actor.cachedSchema.name(ofMethod: call.method))", "version": "\(system.version)",
            ]
            metadata["key"] = method?.describeKey(in: call.arguments).map { "\($0)" }
            logger.error("a call has crashed the members, and is skipped", metadata: metadata)
        }
    }

    /// Tells the actor that a timer was skipped. The handler runs in a timer of its own, and so on the next canary first.
    private func report(skippedTimer place: EffectID.Place, _ error: LockstepError) {
        guard let timer = system.withEffects({ $0.timers.take(place) }) else { return }
        guard !timer.isOfRuntime else {
            // The timer for the inquiries must continue.
            if timer.period != nil { system.withEffects { $0.timers.putBack(timer, at: place) } }
            return
        }
        let failure = PlacedOutcome(place: place, outcome: EncodedOutcome(reason: error.message, code: error.code))
        effects.runLater(.missedOutcome(failure), at: place)
    }

    /// Removes the state that would cause the message to be sent again. Answers a call whose outcome the state keeps:
    /// an earlier attempt at it may have run.
    private func settle(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, from place: Int, _ error: LockstepError,
        _ reply: PendingReply?,
        on actor: isolated Actor
    ) {
        let system = actor.actorSystem
        system.skipError = error
        defer { system.skipError = nil }
        // A malformed message changes nothing when it runs, so it leaves nothing to remove.
        switch header.kind {
        case .call, .askedUpdate, .askedQuery, .answer, .report, .tick, .search, .readPart, .descriptor, .comparison:
            break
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
            if let done: DoneEffect = try? header.content(of: payload) { effects.noteDone(done, on: actor) }
        case .forwarded:
            guard let origin: ForwardedCalls.Origin = try? header.origin(of: payload) else { break }
            runProtocolCalls(header, payload, from: origin, on: actor)
            let outcomes = system.withEffects { $0.forwarded.skip(origin, because: error.message) }
            reply?.succeed(WireWriter.bytes(ofPlain: outcomes))
        case .session:
            switch try? header.content(of: payload) as SessionRecord {
            case .due(let key, let heard): end(key) { $0.expire(key, heard: heard) }
            case .close(let key): end(key) { $0.close(key) }
            default: break
            }
        case .clientCall:
            guard let id = ClientCallID(header.baggage(in: payload)) else { break }
            let outcome = system.withEffects { $0.sessions.skip(id, with: EncodedOutcome(.failure(error)), at: now()) }
            if let outcome { reply?.succeed(ClientAnswer(version: system.version, outcome: outcome)) }
        }
    }

    /// Ends a session, and lets the actor hear of that later. `remove` returns false if the session does not end.
    private func end(_ session: SessionKey, by remove: (inout ClientSessions) -> Bool) {
        // The actor has never seen a session that stands for another caller.
        let isKnown = system.withEffects { $0.sessions.callers[session] == nil }
        guard system.withEffects({ remove(&$0.sessions) }), isKnown, Actor.self is any ClientAware.Type else { return }
        // The update that has opened the session has set no timer.
        effects.runLater(.missedEnd(session), at: EffectID.Place(version: session.opened, index: 0))
    }

    private func skip(timer place: EffectID.Place, on actor: isolated Actor) {
        let now = system.timeOfLastUpdate
        guard let timer = system.withEffects({ $0.timers.fire(place, at: now) }) else { return }
        timer.call.withUnsafeBytes { payload in
            guard let header = CallHeader(payload) else { return }
            if timer.isOfRuntime { return effects.drop(notice: header.arguments(in: payload), on: actor) }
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
            if method == RuntimeMethod.notice { return effects.receive(notice: arguments, on: actor) }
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

}

extension LockstepError {
    /// Returns the error of a call that is skipped.
    static func skipped(_ method: String) -> LockstepError {
        LockstepError(
            .replicaCrashed,
            """
            \(method) was not run, because the process of a replica ended while running it. If the method crashed that \
            process, the same call will crash another: fix the method before you repeat the call.
            """)
    }
}
