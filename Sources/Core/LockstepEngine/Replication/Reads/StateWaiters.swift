import Synchronization

/// A caller that waits until a query of a replica returns a value.
package struct StateWaiter: Sendable {
    let reply = PendingReply(onCancel: .ends)
    private let look: @Sendable (AnyObject, PendingReply) -> Void

    /// - Parameter look: Answers the reply if the actor has the state that the caller waits for.
    init(_ look: @escaping @Sendable (_ actor: AnyObject, PendingReply) -> Void) { self.look = look }

    /// Looks at the replica, in its isolation and while it answers a query.
    func look(at actor: AnyObject) {
        if !reply.isAnswered { look(actor, reply) }
    }

    /// Looks at the replica, and returns the waiter's outcome; nil if it goes on waiting.
    func outcome(at actor: AnyObject) -> PendingReply? {
        let outcome = PendingReply()
        look(actor, outcome)
        return outcome.isAnswered ? outcome : nil
    }
}

/// The callers that wait for a condition on a replica's state. The replica's thread checks them after each update;
/// without waiters, that costs one load.
package final class StateWaiters: Sendable {
    private let hasAny = Atomic<Bool>(false)
    /// True if answers are held back until ``show()``.
    private let isHeld = Atomic<Bool>(false)
    private let hasAnyParked = Atomic<Bool>(false)
    private let state = Mutex(State())

    package var count: Int { state.withLock { $0.waiters.count + $0.parkedCount } }

    /// An event for which a parked waiter waits. A key is given by its position.
    package enum Event: Hashable, Sendable {
        /// An update publishes a change for a key.
        case change(of: UInt64)
        /// An update may have changed the state of a key.
        case update(of: UInt64)
        /// Any update runs.
        case anyUpdate

        fileprivate func concerns(_ keys: ClosedRange<UInt64>) -> Bool {
            switch self {
            case .change(let key), .update(let key): keys.contains(key)
            case .anyUpdate: true
            }
        }
    }

    private struct State {
        var waiters: [StateWaiter] = []
        /// The waiters that no update looks at until an event, by that event and by their numbers.
        var parked: [Event: [Int: StateWaiter]] = [:]
        var parkedCount = 0
        var parkedEver = 0
        /// The answers that are held back.
        var held = HeldAnswers()
        var failure: LockstepError?
    }

    var isEmpty: Bool { !hasAny.load(ordering: .relaxed) }

    /// Adds a waiter that has checked the present state, on the replica's thread.
    func add(_ waiter: StateWaiter) {
        let failure = state.withLock { state -> LockstepError? in
            if let full = CallLimit.refusal(at: state.waiters.count, waitingFor: "a state of the replica") {
                return full
            }
            if state.failure == nil, !waiter.reply.isAnswered {
                state.waiters.append(waiter)
                hasAny.store(true, ordering: .relaxed)
            }
            return state.failure
        }
        if let failure { waiter.reply.fail(failure) }
    }

    /// True if a waiter waits for an event.
    var hasParked: Bool { hasAnyParked.load(ordering: .relaxed) }

    /// Adds a waiter that costs nothing until an event.
    ///
    /// - Returns: The waiter's number; nil if the waiter was not added.
    func park(_ waiter: StateWaiter, until event: Event) -> Int? {
        state.withLock { state in
            guard state.failure == nil, state.parkedCount < CallLimit.waitingMax else { return nil }
            state.parkedEver += 1
            state.parkedCount += 1
            state.parked[event, default: [:]][state.parkedEver] = waiter
            if event == .anyUpdate { hasAny.store(true, ordering: .relaxed) }
            hasAnyParked.store(true, ordering: .relaxed)
            return state.parkedEver
        }
    }

    /// Removes a parked waiter; returns false if it was woken or dismissed.
    @discardableResult
    func unpark(_ number: Int, from event: Event) -> Bool {
        state.withLock { state in
            guard state.parked[event]?.removeValue(forKey: number) != nil else { return false }
            if state.parked[event]?.isEmpty == true { state.parked[event] = nil }
            state.parkedCount -= 1
            hasAnyParked.store(state.parkedCount > 0, ordering: .relaxed)
            return true
        }
    }

    /// Lets the waiters of an event look at the state after the running update.
    package func wake(after event: Event) {
        guard hasParked else { return }
        state.withLock { state in
            guard state.parked[event] != nil else { return }
            state.waiters += takeParked(of: [event], in: &state)
            hasAny.store(true, ordering: .relaxed)
        }
    }

    /// Fails the waiters of some keys, whose news this replica may miss from now on.
    package func dismissParked(of keys: ClosedRange<UInt64> = 0...UInt64.max) {
        guard hasParked else { return }
        for waiter in state.withLock({ takeParked(of: $0.parked.keys.filter { $0.concerns(keys) }, in: &$0) }) {
            waiter.reply.fail(CancellationError())
        }
    }

    /// Removes the waiters of some events, and returns them in the order of their arrival, so that a simulation repeats.
    private func takeParked(of events: [Event], in state: inout State) -> [StateWaiter] {
        let taken = events.compactMap { state.parked.removeValue(forKey: $0) }.joined().sorted { $0.key < $1.key }
        state.parkedCount -= taken.count
        hasAnyParked.store(state.parkedCount > 0, ordering: .relaxed)
        return taken.map(\.value)
    }

    /// Checks the waiters' conditions after the replica has changed.
    func look(at actor: AnyObject, hidden: HiddenAnswers) {
        wake(after: .anyUpdate)
        let waiters = state.withLock(\.waiters)
        guard hidden.isHiding || isHeld.load(ordering: .relaxed) else {
            for waiter in waiters { waiter.look(at: actor) }
            return forgetAnswered()
        }
        for waiter in waiters {
            guard let outcome = waiter.outcome(at: actor) else { continue }
            state.withLock { $0.waiters.removeAll { $0.reply === waiter.reply } }
            if hidden.isHiding {
                hidden.give(outcome, to: waiter.reply)
            } else {
                state.withLock { $0.held.hold(outcome, for: waiter.reply) }
            }
        }
    }

    /// Holds answers back until ``show()``.
    func hold() { isHeld.store(true, ordering: .relaxed) }

    /// Gives the answers that were held back.
    func show() {
        isHeld.store(false, ordering: .relaxed)
        guard !isEmpty else { return }
        var held = state.withLock { state in
            defer { state.held = HeldAnswers() }
            return state.held
        }
        held.show()
        forgetAnswered()
    }

    /// Removes the waiters that were answered or have given up.
    func forgetAnswered() {
        state.withLock { state in
            state.waiters.removeAll { $0.reply.isAnswered }
            let needsLook = !state.waiters.isEmpty || !state.held.isEmpty || state.parked[.anyUpdate] != nil
            hasAny.store(needsLook, ordering: .relaxed)
        }
    }

    /// Fails all present and future waiters, because nothing is delivered any more.
    func end(because error: LockstepError) {
        var (waiters, held) = state.withLock { state in
            state.failure = state.failure ?? error
            defer { state.held = HeldAnswers() }
            return (state.waiters, state.held)
        }
        for waiter in waiters { waiter.reply.fail(error) }
        held.fail(error)
        dismissParked()
        forgetAnswered()
    }
}
