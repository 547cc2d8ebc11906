import Lockstep

/// The distance of a mirror from its primary cluster.
@Wire
struct Lag: Codable, Sendable {
    /// The age of the state at the cut; nil if the mirror has no state to promote yet.
    var nanoseconds: Int64?
    /// The approximate bytes of the entries and the snapshots that the cut does not cover yet.
    var bytes = 0
    /// The reason why the cut does not move, as a sentence.
    var obstacle: String?

    /// Returns true if the cut is older than some nanoseconds, or if there is no cut.
    func exceeds(_ limit: Int64) -> Bool {
        guard let nanoseconds else { return true }
        return nanoseconds > limit
    }

    /// Returns true if there is a cut, and it is younger than some nanoseconds.
    func isBelow(_ limit: Int64) -> Bool {
        guard let nanoseconds else { return false }
        return nanoseconds < limit
    }
}
