import LockstepShards

/// Returns the result of some work; nil if the work was cancelled because `timeout` has passed.
func value<Value: Sendable>(within timeout: Duration, of work: @escaping @Sendable () async throws -> Value)
    async throws -> Value?
{
    try await withThrowingTaskGroup(of: Value?.self) { tasks in
        tasks.addTask { .some(try await work()) }
        tasks.addTask {
            try await sleep(for: timeout)
            return nil
        }
        defer { tasks.cancelAll() }
        guard let first = try await tasks.next() else { preconditionFailure("the group must have tasks") }
        return first
    }
}
