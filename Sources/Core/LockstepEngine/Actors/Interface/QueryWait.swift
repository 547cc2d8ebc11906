/// Repeats the query of a condition after the updates of its actor, until the condition gives a value.
///
/// Each query carries the hash of the previous answer. A replica that has the same answer keeps the query until the actor's next update. So no
/// update can pass unnoticed between two queries, and the waiter of an idle actor sends one query in ten seconds.
package struct QueryWait: Sendable {
    /// Runs a query in a mode, within a time. Returns the encoded result, and the encoded answer that has brought the result.
    package typealias Ask =
        @Sendable (InterceptedCall, QueryMode, Duration) async throws -> (result: [UInt8], answer: [UInt8])

    /// The least time between the beginnings of two queries that wait, so that the waiters of a busy actor leave time for its updates.
    private static let spacing = Duration.milliseconds(5)
    /// The pause before a replica that has failed or refused is asked again.
    private static let retryPause = Duration.milliseconds(50)
    /// The longest time limit of one query. A replica uses half of the limit.
    private static let queryTimeoutMax = Duration.seconds(20)

    /// A query, with the hash of its answer.
    private struct Known: Sendable {
        let call: EncodedCall
        let hash: UInt64
    }

    private let actor: GroupID
    private let key: UInt64?
    private let hasLeft: @Sendable () -> Bool
    private let ask: Ask

    /// - Parameters:
    ///   - key: The position of the actor's key; nil for a group.
    ///   - hasLeft: Returns true once this member has left its cluster for good.
    package init(of actor: GroupID, key: UInt64?, hasLeft: @escaping @Sendable () -> Bool, ask: @escaping Ask) {
        self.actor = actor
        self.key = key
        self.hasLeft = hasLeft
        self.ask = ask
    }

    /// Returns the first result of `condition` that is not nil.
    package nonisolated(nonsending) func value<Value>(
        within timeout: Duration, of condition: nonisolated(nonsending) () async throws -> Value?
    ) async throws -> Value {
        let deadline = timeout.deadline
        let timedOut = LockstepError(
            .timedOut,
            "The actor in \"\(actor)\" did not reach the awaited state within \(timeout). Check the condition, or wait longer."
        )
        var known: Known?
        repeat {
            let earliestNext = known == nil ? now() : Self.spacing.deadline
            let query = SingleQuery(for: "wait", of: actor, key: key) { [known] in
                try await answer($0, after: known, by: deadline, orThrow: timedOut)
            }
            let (value, answered) = try await query.run(condition)
            if let value { return value }
            known = answered
            try await pause(until: min(earliestNext, deadline))
        } while now() < deadline
        throw timedOut
    }

    /// Runs a query, and runs it again after each transient error until the deadline.
    private func answer(
        _ query: InterceptedCall, after known: Known?, by deadline: Int64, orThrow timedOut: LockstepError
    )
        async throws -> (result: [UInt8], note: Known)
    {
        guard query.keys.allSatisfy({ $0 == key }) else {
            throw LockstepError(
                .invalid,
                "The query of `wait` names further keys of \"\(actor)\", whose updates would not end the wait. Wait for each key by itself."
            )
        }
        let mode = QueryMode.awaitingUpdate(key: key, knownHash: known?.call == query.call ? known?.hash : nil)
        while true {
            do {
                let rest = Duration.nanoseconds(max(0, deadline - now()))
                let (result, answer) = try await ask(query, mode, min(rest, Self.queryTimeoutMax))
                return (result, Known(call: query.call, hash: QueryMode.hash(of: answer)))
            } catch let error as LockstepError where error.isTransient && !hasLeft() {
                try await pause(until: min(Self.retryPause.deadline, deadline))
                guard now() < deadline else { throw LockstepError(.timedOut, timedOut.message, cause: error) }
            }
        }
    }

    private nonisolated(nonsending) func pause(until time: Int64) async throws {
        try Task.checkCancellation()
        if case let rest = time - now(), rest > 0 { try await sleep(for: .nanoseconds(rest)) }
    }
}

extension ReplicatedHandle {
    /// Waits until a condition is true of the actor, on any member or client.
    ///
    /// ```swift
    /// try await inventory.wait { try await $0.quantity(of: "bolt") >= 5 }
    /// ```
    ///
    /// The condition is checked now, and again after the actor's updates. It may miss a state that lasts only a moment, and the state may have
    /// changed again when this method returns. The wait continues through failovers, and can be cancelled.
    ///
    /// - Parameters:
    ///   - timeout: The longest wait; by default, the time limit of a call.
    ///   - condition: Awaits one query of the handle that it gets.
    /// - Throws: The error of the query or of the condition, ``LockstepError/Code/timedOut``, or ``LockstepError/Code/invalid`` if the
    ///   condition does anything else with actors.
    public nonisolated(nonsending) func wait(
        timeout: Duration? = nil, until condition: nonisolated(nonsending) (Self) async throws -> Bool
    ) async throws {
        try await wait(timeout: timeout, for: { try await condition($0) ? () : nil })
    }

    /// Waits until a query of the actor gives a value, and returns that value. The rules of ``wait(timeout:until:)`` apply.
    ///
    /// ```swift
    /// let seat = try await flight.wait { try await $0.firstFreeSeat() }
    /// ```
    @_disfavoredOverload  // With `try?`, the compiler would choose this method for a condition, and return at `false`.
    public nonisolated(nonsending) func wait<Value>(
        timeout: Duration? = nil, for value: nonisolated(nonsending) (Self) async throws -> Value?
    ) async throws -> Value {
        let group = group
        let wait = QueryWait(of: group.id, key: nil, hasLeft: { group.hasLeft }) { query, mode, timeout in
            let answer = try await within(timeout).group.query(query.call, mode)
            return (result: answer, answer: answer)
        }
        let usualTimeout = group.timeout == .max ? group.usualTimeout : .nanoseconds(group.timeout)
        return try await wait.value(within: timeout ?? usualTimeout) { try await value(self) }
    }
}
