/// Repeats the query of a condition after the updates of its actor, until the condition gives a value.
///
/// Each query carries the hash of the previous answer. A replica that has the same answer keeps the query until the actor's next update. So no
/// update can pass unnoticed between two queries, and the waiter of an idle actor sends one query in ten seconds.
struct QueryWait: Sendable {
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

    private let follower: any ActorFollower

    private var actor: GroupID { follower.actor }
    private var key: UInt64? { follower.key }

    init(_ follower: any ActorFollower) { self.follower = follower }

    /// Returns the first result of `condition` that is not nil.
    nonisolated(nonsending) func value<Value>(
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
                let (result, answer) = try await follower.ask(query, mode, within: min(rest, Self.queryTimeoutMax))
                return (result, Known(call: query.call, hash: QueryMode.hash(of: answer)))
            } catch let error as LockstepError where error.isTransient && !follower.hasLeft {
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
