import DequeModule

/// The messages of this node that were delivered to a dedicated thread, which executes and answers them in this order. They outlast
/// the view that they were sent in: the dedicated thread may still be busy in the next one, or when this replica is in none.
///
/// They live on the poller's thread.
final class ThreadedCalls {
    private var queue: Deque<InFlight> = []

    var isEmpty: Bool { queue.isEmpty }

    /// A message is about to be handed to the dedicated thread; its deadline still counts.
    func append(_ waiting: InFlight) {
        forgetAnswered()
        if case .reply(let reply) = waiting { reply.share() }
        queue.append(waiting)
    }

    private func forgetAnswered() {
        while queue.first?.isAnswered == true { queue.removeFirst() }
    }

    /// The earliest deadline; nil if no caller waits.
    var deadline: Int64? { queue.lazy.filter { !$0.isAnswered }.compactMap(\.deadline).min() }

    /// Fails those whose deadline has passed; the dedicated thread executes their messages all the same.
    func expire(at now: Int64) {
        for index in queue.indices { queue[index].expire(at: now) }
        forgetAnswered()
    }

    /// Fails all callers: the outcome is unknown, except for queries, which change nothing.
    func fail(_ unknown: LockstepError, queries error: LockstepError) {
        for waiting in queue { waiting.fail(unknown, queries: error) }
        queue.removeAll()
    }
}
