import Lockstep

/// The read leases that a tree has granted (Gray and Cheriton, 1989). The tree does not change while it has a lease.
///
/// A lease is so short that it is never recalled: a writer waits until the last lease is over, on the writer's own clock. So a dead
/// holder costs no more than a living holder, and the time of the group only decides whether a lease is worth granting.
@Wire
struct ReadLeases: Codable, Sendable {
    /// The time for which a holder uses a lease, counted from its request.
    static let term = Duration.milliseconds(25)
    /// The time for which a writer waits. It allows the writer's clock to go a fifth faster than the holder's.
    static let wait = term * 1.2
    /// The time without changes after which leases are granted.
    static let quiet = Duration.seconds(1)

    /// The numbers of the first and the last lease since the last change.
    private var first: UInt64?
    private var last: UInt64?
    private var refusesUntil = Timestamp(nanoseconds: 0)

    /// Grants a lease with a random number, unless the tree is being changed. Returns its epoch, which is equal only for equal trees.
    mutating func grant(_ lease: UInt64, at now: Timestamp) -> UInt64? {
        guard now >= refusesUntil else { return nil }
        first = first ?? lease
        last = lease
        return first
    }

    /// Throws if the tree must not change yet.
    mutating func admitChange(at now: Timestamp) throws(LeaseConflict) {
        refusesUntil = max(refusesUntil, now + Self.quiet)
        if let last { throw LeaseConflict(lease: last) }
    }

    /// Ends all leases, if a lease that is over is still the last. Each attempt of a writer doubles the time that is kept free for its
    /// change, which may be large and slow to arrive.
    mutating func end(through lease: UInt64, attempt: UInt8, at now: Timestamp) {
        refusesUntil = max(refusesUntil, now + Self.quiet * (1 << min(attempt, 8)))
        if last == lease {
            first = nil
            last = nil
        }
    }
}

/// The error of a change that has not run, because a mount may still answer from its cache.
struct LeaseConflict: Error, Codable, CustomStringConvertible {
    let lease: UInt64

    var description: String {
        "The change has not run, because mounts have kept taking read leases. Check the nodes' clocks, and try again."
    }
}

extension FileTree.Handle {
    /// Makes a call. If it is a change that read leases hold back, waits until they are over, and makes the call again.
    package nonisolated(nonsending) func afterLeases<Value>(
        _ body: nonisolated(nonsending) (Self) async throws -> Value
    ) async throws -> Value {
        for attempt: UInt8 in 0...8 {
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
