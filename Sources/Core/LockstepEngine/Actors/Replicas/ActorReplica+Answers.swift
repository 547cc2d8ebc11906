import LockstepFabric
import LockstepProtocol

extension ActorReplica {
    /// Runs a query that every replica answers, at its place in the order.
    func answerAsked(_ header: CallHeader, _ message: OrderedMulticast.Message, on actor: isolated Actor) {
        actor.actorSystem.beginQuery(from: message.sender)
        let answer = execute(header, message.payload, nil, on: actor)
        actor.actorSystem.end()
        counts.value.answered += 1
        if watch.value.isSlow { reportSlow(header.method) }
        send(answer, to: header, message, on: actor)
    }

    /// Sends this replica's answer to the member that asked.
    func send(
        _ answer: EncodedAnswer?, to header: CallHeader, _ message: OrderedMulticast.Message,
        on actor: isolated Actor
    ) {
        guard let answer, let question = header.question(in: message.payload) else { return }
        // A question ends with its view. In a later one the asker's place may be another member's.
        // A queue that refuses calls has no view.
        guard !system.isReplaying, epoch?.view.number == (try? queue.present())?.view else { return }
        let place = actor.actorSystem.place
        guard message.sender != place else {
            if counts.value.isHeld { return heldAnswers.value.append((answer, question)) }
            return queue.questions.note(answer, to: question, from: place)
        }
        // The member that asked knows that a member without a ring does not answer.
        guard queue.sends, let valueLimit = queue.parts?.limit else { return }
        let call = answer.limited(to: valueLimit).message(to: question, of: message.sender, method: header.method)
        do {
            guard try queue.trySend(call, for: .none) == nil else { return }
            Task(executorPreference: PollerTasks(queue.poller)) { [queue] in
                try await queue.send(call, for: .none)
            }
        } catch {
            // The view is over, also for the member that asked.
        }
    }

    /// Records another member's answer, if this member asked.
    func noteAnswer(_ header: CallHeader, _ message: OrderedMulticast.Message, on actor: isolated Actor) {
        guard let (place, answer) = EncodedAnswer.read(message.payload), place == actor.actorSystem.place else {
            return
        }
        queue.questions.note(answer, to: header.answered, from: message.sender)
    }
}
