import Lockstep

/// The answer to a mount that asks for a read lease without an update.
@Wire
package enum LeaseRenewal: Codable, Sendable, Equatable {
    case renewed(epoch: UInt64)
    /// The tree has changed since its last lease, and is quiet again. The next lease takes an update.
    case needsGrant
    /// The tree is being changed.
    case refused
}
