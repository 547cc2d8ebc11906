import Lockstep

/// A witness's answer.
@Wire
enum WitnessAnswer: Codable, Sendable {
    /// Grants a lease, and repeats the time of the node's request.
    case grant(Int64)
    /// The mirror of the node's cluster was promoted. Only clusters with this many promotions get leases.
    case superseded(least: Int)
    /// The last lease ends in this many nanoseconds.
    case revoked(wait: Int64)
    /// The witness refuses a revocation, for this reason.
    case refusal(String)
}
