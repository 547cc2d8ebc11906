import Synchronization

// The calls of a node that has no replica, or is about to give its replica up.
extension SendQueue {
    /// Sets whether this node's calls go to other members, if the group allows that.
    func setForwarding(_ isWanted: Bool) {
        guard isForwarding.load(ordering: .relaxed) != isWanted, state.withLock({ $0.askElsewhere != nil }) else {
            return
        }
        isForwarding.store(isWanted, ordering: .relaxed)
    }

    /// Hands a query to another member. Returns false if only this node's replica could answer it.
    func divert(_ query: OutgoingQuery) -> Bool {
        guard case .call = query.content, let ask = state.withLock({ $0.failure == nil ? $0.askElsewhere : nil }) else {
            return false
        }
        ask(query)
        return true
    }

    /// Fails a query, unless another member can answer it.
    func refuse(_ query: OutgoingQuery, because error: LockstepError) {
        if error.code != .notReplica || !divert(query) { query.reply.fail(error) }
    }

    /// Returns when the calls that have begun on this node's replica are answered.
    func finishCalls() async throws {
        let pause = Duration.microseconds(200)
        let last = state.withLock { $0.waitersEver }
        var hasEarlierWaiters: Bool {
            guard let first = state.withLock({ $0.waiting.first?.number }) else { return false }
            return first <= last
        }
        while hasEarlierWaiters || isBeingWritten {
            try await sleep(for: pause)
        }
        for call in callsInFlight { while !call.isAnswered { try await sleep(for: pause) } }
    }
}
