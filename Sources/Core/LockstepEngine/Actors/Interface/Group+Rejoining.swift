// Lets long waits and sequences go on when their node is excluded, and joins again.
extension Group {
    /// The pause before a wait that was interrupted tries again.
    @_spi(Services)
    public static var interruptionPause: Duration { .milliseconds(25) }

    /// True on a member that would join again after an exclusion.
    @_spi(Services)
    public var mayRejoin: Bool {
        guard case .member(let channel) = way else { return false }
        return channel.registry.mayRejoin()
    }

    /// Returns true if an error says only that this member is excluded or out of touch, and the member will come back automatically.
    /// In a client, the error says that a session has ended, and that the next call opens another session.
    @_spi(Services)
    public func isInterruption(_ error: any Error) -> Bool {
        if case .client(let client) = way { return client.renews && (error as? LockstepError)?.code == .sessionExpired }
        guard case .member(let channel) = way, mayRejoin, let error = error as? LockstepError else { return false }
        return switch error.code {
        case .notReplica: false
        // Before any rejoining, these errors point to a mistake in the deployment, which the caller should see.
        case .groupNotActive, .groupSuspended: !channel.isCurrent
        default: error.isUnavailable
        }
    }

    /// Returns an error that no longer counts as transient if this member has left since the error was made.
    @_spi(Services)
    public func settled(_ error: any Error) -> any Error {
        guard hasLeft, var error = error as? LockstepError else { return error }
        error.isFinal = true
        return error
    }

    /// Runs `body`, and runs it again while it fails only because this member is excluded or out of touch, and will rejoin.
    ///
    /// - Parameters:
    ///   - deadline: The reading of `LocalClock` after which no further attempt begins.
    ///   - body: A call that is safe to run twice, such as a query.
    /// - Throws: Any other error of `body`, or its last error after the deadline.
    public nonisolated(nonsending) func outlivingInterruptions<Value>(
        until deadline: Int64 = .max, _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        while true {
            do {
                return try await body()
            } catch let error where isInterruption(error) && now() < deadline {
                try await sleep(for: Self.interruptionPause)
            } catch {
                throw settled(error)
            }
        }
    }

    /// Runs a wait with the rest of its time, in one incarnation after the other.
    ///
    /// - Parameter failure: The message of the error after `timeout`.
    nonisolated(nonsending) func keepWaiting<Value>(
        within timeout: Duration, or failure: String,
        _ wait: nonisolated(nonsending) (_ rest: Duration) async throws -> Value
    ) async throws -> Value {
        let deadline = timeout.deadline
        do {
            return try await outlivingInterruptions(until: deadline) { try await wait(.nanoseconds(deadline - now())) }
        } catch let error as LockstepError where error.code == .excluded && mayRejoin {
            throw LockstepError(.timedOut, failure, cause: error)
        }
    }
}
