import CLockstep
import Logging

// Runs the requests of clients in the group's order.
extension ActorReplica {
    /// Runs an update of a client, unless it has run before, or applies a session event.
    func executeOfClient(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ pending: PendingReply?, on actor: isolated Actor
    ) {
        if header.kind == .session {
            do {
                try note(header.content(of: payload), pending, on: actor)
            } catch {
                pending?.fail(LockstepError.unreadableCall)
            }
        } else if let id = ClientCallID(header.baggage(in: payload)) {
            run(id, header, payload, pending, on: actor)
        } else {
            pending?.fail(LockstepError.unreadableCall)
        }
    }

    private func run(
        _ id: ClientCallID, _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ pending: PendingReply?,
        on actor: isolated Actor
    ) {
        let system = actor.actorSystem
        let version = system.version
        let outcome: EncodedOutcome
        switch system.withEffects({ $0.sessions.admit(id, at: lockstep_monotonic_coarse_ns()) }) {
        case .runs:
            var former: UpdateContext?
            switch system.withEffects({ $0.sessions.callers[id.session] }) {
            case nil: system.context.client = id.session
            case .client(let client): system.context.client = client
            case .member(let member):
                former = system.context
                system.context.assume(member)
            }
            defer { if let former { system.context.restoreCaller(of: former) } }
            let baggage = header.baggage(in: payload).dropFirst(ClientCallID.size)
            let answer = instance.execute(header, payload, nil, tracedBy: baggage, on: actor)
            outcome = EncodedOutcome(answer ?? .success([]))
            system.withEffects { $0.sessions.note(outcome, of: id) }
        case .known(let known): outcome = known
        case .settled: return pending?.fail(Self.isSettled) ?? ()
        case .tooEarly: return pending?.fail(Self.isTooEarly) ?? ()
        case .noSession: return pending?.fail(Self.noSession(actor.actorSystem.group)) ?? ()
        }
        pending?.succeed(ClientAnswer(version: version, outcome: outcome))
    }

    private func note(_ record: SessionRecord, _ pending: PendingReply?, on actor: isolated Actor) {
        let system = actor.actorSystem
        let now = lockstep_monotonic_coarse_ns()
        let version = system.version
        var ended: SessionKey?
        var caller: SessionCaller?
        var outcome: CallID.Outcome?
        let failure: LockstepError? = system.withEffects { effects in
            switch record {
            case .open(let nonce, let timeout, let caller):
                let key = SessionKey(opened: version, nonce: nonce)
                return effects.sessions.open(key, for: caller, timeout: timeout, at: now)
                    ? nil : Self.tooManySessions(actor.actorSystem.group)
            case .alive(let key):
                return effects.sessions.note(alive: key, at: now) ? nil : Self.noSession(actor.actorSystem.group)
            case .close(let key):
                caller = effects.sessions.callers[key]
                ended = effects.sessions.close(key) ? key : nil
            case .due(let key, let heard):
                caller = effects.sessions.callers[key]
                ended = effects.sessions.expire(key, heard: heard) ? key : nil
            case .withdraw(let key, let sequence):
                outcome = effects.sessions.withdraw(sequence, of: key)
                return nil
            }
            return ended == nil ? Self.noSession(actor.actorSystem.group) : nil
        }
        // The actor has never seen a session that stands for another caller.
        if let ended, caller == nil { (actor as? any ClientAware)?.note(ended: ended) }
        if let failure {
            pending?.fail(failure)
        } else {
            let result = outcome.map(WireWriter.bytes(ofPlain:)) ?? []
            pending?.succeed(
                ClientAnswer(version: version, history: system.presentCursor.history, outcome: .result(result)))
        }
    }

    private static func noSession(_ group: GroupID) -> LockstepError {
        LockstepError(
            .sessionExpired,
            """
            The client's session with "\(group)" has ended: the group did not hear from the client for longer than \
            `sessionTimeout`, or it was created anew, restored, or recovered with accepted loss. The next call opens \
            another session.
            """
        )
    }

    private static func tooManySessions(_ group: GroupID) -> LockstepError {
        LockstepError(
            .tooManyClients,
            """
            The group "\(group)" has \(ClientSessions.countMax) sessions of clients, which is the limit. Close clients \
            that are not needed.
            """
        )
    }

    private static var isSettled: LockstepError {
        LockstepError(.outcomeUnknown, "The client had already stopped waiting for this update.")
    }

    private static var isTooEarly: LockstepError {
        LockstepError(
            .notExecuted,
            """
            The update did not run, because an earlier update of the client has not run, or more than \
            \(ClientSessions.windowMax) are unanswered.
            """)
    }
}
