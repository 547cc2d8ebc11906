import Lockstep

/// A request to a witness.
@Wire
enum WitnessRequest: Codable, Sendable {
    /// A node asks for a lease. The time is that of the node's monotonic clock.
    case lease(Int64, promotions: Int, replaced: Set<UInt64>)
    /// A mirror stops the leases of its primary cluster. The attempt is a random number that its directory keeps. A trial
    /// only asks whether the witness would agree.
    case revoke(promotions: Int, mirror: UInt64, attempt: UInt64, isTrial: Bool)
}

extension ChannelAddress {
    /// Returns the place at which a witness listens.
    static func ofWitness(at port: NodeAddress) -> ChannelAddress { ChannelAddress(id: 0, port: port) }
}
