import LockstepFabric

/// Hides the results of the updates that a canary runs ahead of the other replicas. The next view may leave these updates out, so
/// tasks and other members must not see them before the other replicas have confirmed them.
final class ReplicaCanary<Actor: ReplicatedActor>: CanaryRunner {
    /// True while the canary hides updates.
    @exclusivity(unchecked) private(set) var isHeld = false
    /// The number of each replica's messages that ran in this view before the hidden updates, by the replica's place.
    @exclusivity(unchecked) private var shown: [UInt64] = []
    /// The hidden answers to this node's own calls to all members.
    @exclusivity(unchecked) private var answers: [(answer: EncodedAnswer, question: UInt64)] = []
    private let instance: ActorInstance<Actor>
    private let counts: ThreadBound<ReplicaCounts>
    private let queue: SendQueue

    init(_ instance: ActorInstance<Actor>, _ counts: ThreadBound<ReplicaCounts>, _ queue: SendQueue) {
        self.instance = instance
        self.counts = counts
        self.queue = queue
    }

    func beginView(replicaCount: Int) { shown = Array(repeating: 0, count: replicaCount) }

    func holdResults() {
        guard !isHeld else { return }
        precondition(shown.count == counts.value.executed.count, "a canary must be in the view of its replica")
        isHeld = true
        // One by one: sharing the array would make the next update copy it.
        for place in shown.indices { shown[place] = counts.value.executed[place] }
        queue.changes.hold()
        queue.waiters.hold()
    }

    func showResults() {
        isHeld = false
        queue.changes.show()
        queue.waiters.show()
        while let (answer, question) = answers.popLast() {
            queue.questions.note(answer, to: question, from: instance.system.place)
        }
    }

    /// Gives this replica's answer to a task of this node, as soon as the answer may be shown.
    func show(_ answer: EncodedAnswer, to question: UInt64) {
        if isHeld { return answers.append((answer, question)) }
        queue.questions.note(answer, to: question, from: instance.system.place)
    }

    /// Returns the number of a replica's messages in this view whose results may be seen.
    func shownCount(of place: Int) -> UInt64 { isHeld ? shown[place] : counts.value.executed[place] }
}
