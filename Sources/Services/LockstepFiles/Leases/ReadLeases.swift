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
    /// The number of a writer's last attempt to end the leases, counted from 0. That attempt keeps over four minutes free.
    static let lastAttempt: UInt8 = 8

    /// The number of the first lease since the last change, which is the epoch; nil if the tree has no lease.
    private var first: UInt64?
    /// The number of the last lease; nil if the tree has no lease.
    private var last: UInt64?
    /// True once a change has been refused because of the last lease, which is then not renewed.
    private var isEnding = false
    /// The time before which no lease is granted, so that readers cannot starve a writer.
    private var refusesUntil = Timestamp(nanoseconds: 0)

    /// Grants a lease with a random number, unless the tree is being changed. Returns its epoch, which is equal only for equal trees.
    mutating func grant(_ lease: UInt64, at now: Timestamp) -> UInt64? {
        guard now >= refusesUntil else { return nil }
        if first == nil { first = lease }
        last = lease
        isEnding = false
        return first
    }

    /// Grants the last lease for another term, unless a writer waits for its end. This changes nothing, so a query can do it.
    ///
    /// - Parameter time: The mount's time. The time of a quiet group stands still.
    func renew(at time: Timestamp) -> LeaseRenewal {
        if let first, !isEnding { return .renewed(epoch: first) }
        return time >= refusesUntil ? .needsGrant : .refused
    }

    /// Throws if the tree must not change yet.
    mutating func admitChange(at now: Timestamp) throws(LeaseConflict) {
        refusesUntil = max(refusesUntil, now + Self.quiet)
        guard let last else { return }
        isEnding = true
        throw LeaseConflict(lease: last)
    }

    /// Ends all leases, if a lease that is over is still the last. Each attempt of a writer doubles the time that is kept free for its
    /// change, which may be large and slow to arrive.
    mutating func end(through lease: UInt64, attempt: UInt8, at now: Timestamp) {
        refusesUntil = max(refusesUntil, now + Self.quiet * (1 << min(attempt, Self.lastAttempt)))
        if last == lease {
            first = nil
            last = nil
        }
    }
}
