/// The outcomes that a canary holds back, until the tasks that wait for them may have them.
struct HeldAnswers {
    private var calls: [(reply: PendingReply, outcome: PendingReply)] = []
    /// Answered replies that are used again, because most calls need one.
    private var spare: [PendingReply] = []

    var isEmpty: Bool { calls.isEmpty }

    /// Returns the reply that takes the outcome of a call until ``show()``.
    mutating func hold(_ reply: PendingReply) -> PendingReply {
        let outcome = spare.popLast() ?? PendingReply()
        hold(outcome, for: reply)
        return outcome
    }

    /// Holds back an outcome that is already known.
    mutating func hold(_ outcome: PendingReply, for reply: PendingReply) { calls.append((reply, outcome)) }

    /// Gives the callers their outcomes.
    mutating func show() {
        // A caller that waits for each result has one call at a time.
        if calls.count == 1, let (reply, outcome) = calls.popLast() { return show(outcome, to: reply) }
        for (reply, outcome) in calls { show(outcome, to: reply) }
        calls.removeAll(keepingCapacity: true)
    }

    private mutating func show(_ outcome: PendingReply, to reply: PendingReply) {
        if outcome.isAnswered { reply.answer(like: outcome) }
        outcome.renew()
        spare.append(outcome)
    }

    /// Fails all callers.
    mutating func fail(_ error: LockstepError) {
        for (reply, _) in calls { reply.fail(error) }
        calls = []
    }
}
