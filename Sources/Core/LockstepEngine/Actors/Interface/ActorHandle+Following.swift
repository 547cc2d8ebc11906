extension ActorHandle {
    /// Waits until a condition is true of the actor, on any member or client.
    ///
    /// ```swift
    /// try await inventory.wait { try await $0.quantity(of: "bolt") >= 5 }
    /// ```
    ///
    /// The condition is checked now, and again after the actor's updates. It may miss a state that lasts only a moment, and the state may have
    /// changed again when this method returns. The wait continues through failovers and resizes, and can be cancelled.
    ///
    /// - Parameters:
    ///   - timeout: The longest wait; by default, the time limit of a call.
    ///   - condition: Awaits one query of the handle that it gets. The query names no further keys.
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
        let follower = try lockstepFollower.base
        return try await QueryWait(follower).value(within: timeout ?? follower.timeLimit) { try await value(self) }
    }

    /// Returns the result of a query, and exactly the changes that this result lacks.
    ///
    /// ```swift
    /// let (total, changes) = try await carts[id].watch { try await $0.total() }
    /// ```
    ///
    /// - Parameter query: Awaits one query of the handle that it gets.
    /// - Throws: The error of the query, or ``LockstepError/Code/invalid`` if the closure does anything else with actors.
    public nonisolated(nonsending) func watch<Value>(_ query: nonisolated(nonsending) (Self) async throws -> Value)
        async throws -> (snapshot: Value, changes: Changes<Replica.Change>)
    {
        let follower = try lockstepFollower.base
        let single = SingleQuery(for: "watch", of: follower.actor, key: follower.key) { call in
            let snapshot: QuerySnapshot = try WireReader.value(in: await follower.snapshot(of: call))
            return (result: snapshot.result, note: snapshot.cursor)
        }
        let (value, cursor) = try await single.run { try await query(self) }
        return (value, try await follower.changes(after: cursor))
    }

    /// The changes that the actor publishes after this property was read, even if the iteration begins later.
    public nonisolated(nonsending) var changes: Changes<Replica.Change> {
        get async throws { try await lockstepFollower.base.changes(after: nil) }
    }

    /// Returns the changes that follow an earlier change of the actor. The cursor may come from another member or client.
    ///
    /// The sequence begins with `lagged` if some of those changes are no longer kept. A node keeps the last ``GroupOptions/changesKept`` changes of a
    /// group, and a shard keeps the last 16,384 changes of its keys. Both keep at most 16 MiB.
    public nonisolated(nonsending) func changes(after cursor: ChangeCursor) async throws -> Changes<Replica.Change> {
        try await lockstepFollower.base.changes(after: cursor)
    }
}
