// The waits of the services, which see every state. Other programs use the waits of the handle.
extension Group {
    /// Waits until a condition is true of this node's replica.
    ///
    /// ```swift
    /// try await inventory.group.wait { $0.quantity(of: "bolt") >= 5 }
    /// ```
    ///
    /// The condition receives the actor's queries. It is checked now, as a query with the handle's consistency, and
    /// then after each update and each view change that the actor is notified of. It runs on the replica's thread, so
    /// it must be quick. When this method returns, the state may have changed again.
    ///
    /// The wait goes on if the node is excluded and joins again. The condition does not see the states in between.
    ///
    /// - Parameters:
    ///   - timeout: The longest wait; by default, the time limit of a call.
    ///   - condition: The condition to wait for. It must not keep the queries.
    /// - Throws: The condition's error; ``LockstepError/Code/timedOut``; ``LockstepError/Code/notExecuted`` if the
    ///   condition could not be checked before the deadline; ``LockstepError/Code/notMember`` or
    ///   ``LockstepError/Code/excluded`` when the node is out of the cluster for good; or `CancellationError`.
    @_spi(Services)
    public func wait(
        timeout: Duration? = nil, until condition: @escaping @Sendable (Replica.Queries) throws -> Bool
    ) async throws {
        try await wait(timeout: timeout) { try condition($0) ? () : nil }
    }

    /// Waits until the queries of this node's replica give a value, and returns it.
    ///
    /// ```swift
    /// let seat = try await flight.group.wait { $0.firstFreeSeat() }
    /// ```
    ///
    /// Behaves like ``wait(timeout:until:)``, and returns the value.
    @_spi(Services)
    @_disfavoredOverload
    public func wait<Value: Sendable>(
        timeout: Duration? = nil, for value: @escaping @Sendable (Replica.Queries) throws -> Value?
    ) async throws -> Value {
        let timeout = timeout ?? usualTimeout
        return try await keepWaiting(within: timeout, or: notReached(within: timeout)) { rest in
            try await waitInThisIncarnation(timeout: timeout, rest: rest, for: value)
        }
    }

    /// Waits as ``wait(timeout:for:)`` does, but throws as soon as the node is excluded.
    ///
    /// - Parameter rest: The part of `timeout` that is left; nil for all of it.
    package func waitInThisIncarnation<Value: Sendable>(
        timeout: Duration, rest: Duration? = nil, for value: @escaping @Sendable (Replica.Queries) throws -> Value?
    ) async throws -> Value {
        let channel = try channel
        let rest = rest ?? timeout
        let waiter = StateWaiter(Replica.self, value)
        defer {
            waiter.reply.fail(CancellationError())
            channel.queue.waiters.forgetAnswered()
        }
        return try await waiter.reply.value(within: rest, or: notReached(within: timeout)) {
            try await channel.look(waiter, consistency, deadline: rest.deadline)
        }
    }

    private func notReached(within timeout: Duration) -> String {
        "The group \"\(id)\" did not reach the awaited state within \(timeout). Check the condition, or wait longer."
    }
}

extension StateWaiter {
    /// Waits for a value that is not nil.
    init<Replica: ReplicatedActor, Value: Sendable>(
        _ replica: Replica.Type, _ value: @escaping @Sendable (Replica.Queries) throws -> Value?
    ) {
        self.init { actor, reply in
            guard let actor = actor as? Replica else { preconditionFailure("a waiter must look at its own replica") }
            do {
                if let value = try value(Replica.Queries(QueriedReplica(actor))) { reply.succeed(value) }
            } catch {
                reply.fail(withoutReplicas: error)
            }
        }
    }
}
