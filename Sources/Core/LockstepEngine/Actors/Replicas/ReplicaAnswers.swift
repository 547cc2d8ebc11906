import LockstepFabric
import LockstepProtocol

/// A replica's part in the calls to all members, whose questions and answers travel in the group's order.
final class ReplicaAnswers<Actor: ReplicatedActor> {
    /// The long queries and answers that have arrived in part.
    private var parts = PartialMessages()
    private let instance: ActorInstance<Actor>
    private let canary: ReplicaCanary<Actor>
    private let counts: ThreadBound<ReplicaCounts>
    private let queue: SendQueue

    init(
        _ instance: ActorInstance<Actor>, _ canary: ReplicaCanary<Actor>, _ counts: ThreadBound<ReplicaCounts>,
        _ queue: SendQueue
    ) {
        self.instance = instance
        self.canary = canary
        self.counts = counts
        self.queue = queue
    }

    /// Drops the parts of the previous view, because a question ends with its view.
    func beginView() { parts = PartialMessages() }

    /// Keeps a part of a long query or answer. Returns the whole message after its last part, and nil before.
    func add(part payload: UnsafeRawBufferPointer) -> SharedBytes? {
        guard let part = MessagePart(payload), let whole = parts.add(part, from: 0) else { return nil }
        return SharedBytes(whole)
    }

    /// Runs a query that every replica answers, at its place in the order.
    func answer(_ header: CallHeader, _ message: OrderedMulticast.Message, on actor: isolated Actor) {
        actor.actorSystem.beginQuery(from: message.sender)
        let answer = instance.execute(header, message.payload, nil, on: actor)
        actor.actorSystem.end()
        counts.value.answered += 1
        instance.reportIfSlow(header.method)
        send(answer, to: header, message, on: actor)
    }

    /// Sends this replica's answer to the member that asked.
    func send(
        _ answer: EncodedAnswer?, to header: CallHeader, _ message: OrderedMulticast.Message,
        on actor: isolated Actor
    ) {
        guard let answer, let question = header.question(in: message.payload) else { return }
        // Hidden answers are shown on this replica's thread. If the replica is given up instead, the question ends with its view.
        nonisolated(unsafe) let answers = self
        queue.hidden.add { [sender = message.sender, view = instance.epoch?.view.number] in
            answers.send(answer, to: question, of: sender, method: header.method, in: view)
        } fail: { _ in
        }
    }

    private func send(_ answer: EncodedAnswer, to question: UInt64, of sender: Int, method: UInt32, in view: UInt64?) {
        // A question ends with its view. In a later one the asker's place may be another member's.
        // A queue that refuses calls has no view.
        guard !instance.system.isReplaying, view == (try? queue.present())?.view else { return }
        guard sender != instance.system.place else { return canary.show(answer, to: question) }
        // The member that asked knows that a member without a ring does not answer.
        guard queue.sends, let valueLimit = queue.parts?.limit else { return }
        let call = answer.limited(to: valueLimit).message(to: question, of: sender, method: method)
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
