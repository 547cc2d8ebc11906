import Lockstep

/// The error of a change that has not run, because a mount may still answer from its cache.
struct LeaseConflict: Error, Codable, CustomStringConvertible {
    /// The last lease that the tree has granted.
    let lease: UInt64

    var description: String {
        "The change has not run, because mounts have kept taking read leases. Check the nodes' clocks, and try again."
    }
}

extension FileTree.Handle {
    /// The pause before a change is repeated that needs the space of removed files, and the number of such repeats. A mount releases
    /// those files four times a second, and the wait outlasts the default session of a mount that is silent.
    private static var orphanPause: Duration { .milliseconds(50) }
    private static var orphanWaitsMax: Int { 400 }

    /// Makes a call. If it is a change that has to wait for the mounts, waits for them, and makes the call again.
    package nonisolated(nonsending) func afterMounts<Value>(
        _ body: nonisolated(nonsending) (Self) async throws -> Value
    ) async throws -> Value {
        for _ in 0..<Self.orphanWaitsMax {
            do {
                return try await afterLeases(body)
            } catch let error as FileError where error.code == .busy {
                try await Task.sleep(for: Self.orphanPause)
            }
        }
        return try await afterLeases(body)
    }

    /// Makes a call. If it is a change that read leases hold back, waits until they are over, and makes the call again.
    private nonisolated(nonsending) func afterLeases<Value>(
        _ body: nonisolated(nonsending) (Self) async throws -> Value
    ) async throws -> Value {
        for attempt: UInt8 in 0...ReadLeases.lastAttempt {
            do {
                return try await body(self)
            } catch let conflict as LeaseConflict {
                try await Task.sleep(for: ReadLeases.wait)
                do {
                    try await endLeases(through: conflict.lease, attempt: attempt)
                } catch let error as LockstepError where error.code == .outcomeUnknown {
                    // The outcome of the change is known: it has not run. The next attempt shows whether the leases have ended.
                }
            }
        }
        return try await body(self)
    }
}
