import Lockstep

/// This process's handle to a ``Gate``: a lock, a semaphore or an election.
struct SharedGate: Sendable {
    /// The gates that the current task holds, which it and its children must not enter again.
    @TaskLocal private static var held: [Key] = []

    private struct Key: Sendable, Hashable {
        let coordination: ObjectIdentifier
        let name: String
    }

    let coordination: Coordination
    let key: String
    let capacity: Int

    private var identity: Key { Key(coordination: ObjectIdentifier(coordination), name: key) }

    /// Waits for a turn.
    func enter(weight: Int, label: String? = nil, within timeout: Duration?) async throws -> Hold {
        let coordinator = coordination.coordinator
        let key = key
        let grant = try await coordination.turn(at: key, within: timeout) { ticket in
            try await coordinator.enter(key, capacity: capacity, weight: weight, label: label, ticket: ticket)
        } withdraw: { ticket in
            try await coordinator.leave(key, ticket: ticket)
        }
        return Hold(self, grant)
    }

    func leave(_ ticket: Ticket) async {
        let coordinator = coordination.coordinator
        let key = key
        await coordination.giveBack { try await coordinator.leave(key, ticket: ticket) }
    }

    /// Waits for a turn, and runs a closure during it.
    ///
    /// - Parameter isExclusive: True if a task that has a turn must not ask for another.
    func during<Value>(
        weight: Int, label: String? = nil, isExclusive: Bool, within timeout: Duration?,
        isolation: isolated (any Actor)? = #isolation,
        _ body: nonisolated(nonsending) (FencingToken) async throws -> Value
    ) async throws -> Value {
        let identity = identity
        if isExclusive, Self.held.contains(identity) { throw LockstepError.reentrant(key) }
        let hold = try await enter(weight: weight, label: label, within: timeout)
        let outcome: Result<Value, any Error>
        do {
            let value = try await Self.$held.withValue(Self.held + [identity]) {
                try await coordination.scopes.run(hold.grant, of: key, isolation: isolation) {
                    try await body(hold.token)
                }
            }
            outcome = .success(value)
        } catch {
            outcome = .failure(error)
        }
        await hold.release()
        return try outcome.get()
    }
}
