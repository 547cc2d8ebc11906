import LockstepFabric
import Logging

extension ActorReplica {
    /// Runs a call to this member alone, between two updates.
    package func serve(_ call: MemberCall) {
        nonisolated(unsafe) let replica = self
        actor.inIsolation { replica.serve(call, on: $0) }
        metrics.noteBatch(updates: 0, queries: 1)
    }

    /// Runs a call to this member alone, when the replica has executed the updates that the call has to see.
    func serve(_ call: MemberCall, on actor: isolated Actor) {
        let place = epoch?.replicas.firstIndex { $0.incarnation == call.caller }
        call.payload.withUnsafeBytes { payload in
            // An update runs on every replica or on none, whatever a caller sends.
            guard let header = CallHeader(payload), header.kind == .askedQuery,
                let kind = kindsToMembers[header.method]
            else { return call.refuse(Self.unreadable.message) }
            guard place != nil || kind == .query else {
                return call.refuse(
                    "The calling member has no replica of the group any more. Call from a member that has one.")
            }
            progress.begin(method: header.method)
            watch.value.begin()
            call.reply(.answered(answer(header, payload, from: place ?? system.place, kind, on: actor)))
            if watch.value.isSlow { reportSlow(header.method) }
            // A direct method may have made a waiter's condition true.
            if kind == .direct { noteChange(on: actor) }
        }
    }

    private func answer(
        _ header: CallHeader, _ payload: UnsafeRawBufferPointer, from place: Int, _ kind: ActorSchema.Method.Kind,
        on actor: isolated Actor
    ) -> EncodedAnswer {
        actor.actorSystem.beginQuery(from: place)
        defer { actor.actorSystem.end() }
        #if DEBUG
            if queryCheck.value.isDue(header.method) { return checkedAnswer(header, payload, kind, on: actor) }
        #endif
        return execute(header, payload, nil, on: actor) ?? Self.noAnswer
    }

    #if DEBUG
        private func checkedAnswer(
            _ header: CallHeader, _ payload: UnsafeRawBufferPointer, _ kind: ActorSchema.Method.Kind,
            on actor: isolated Actor
        ) -> EncodedAnswer {
            let before = stateToCheck(of: actor)
            let answer = execute(header, payload, nil, on: actor) ?? Self.noAnswer
            let error = change(of: before, by: header.method, kind, on: actor)
            return error.map { .failure(LockstepError(.noAnswer, $0.message, cause: $0)) } ?? answer
        }
    #endif

    private static var noAnswer: EncodedAnswer {
        .failure(LockstepError(.noAnswer, "The member's replica returned no result for the call. Ask another member."))
    }
}
