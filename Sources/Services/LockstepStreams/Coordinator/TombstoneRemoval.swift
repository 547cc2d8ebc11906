import Lockstep

/// A cleaner's permission to remove the tombstones of one partition. No consumer had a position before them when it was given.
@Wire
struct TombstoneRemoval: Codable, Sendable {
    let partition: PartitionAddress
    /// The offset before which the tombstones may go.
    let end: Int
    /// The coordinator's stamp, which tells this permission from a later one.
    let stamp: Int
}

/// The error of a commit whose positions lie before tombstones that cleaners may be removing. The caller interrupts those cleaners, and commits again.
@Wire
struct RemovalsUnderWay: Codable, Error {
    let removals: [TombstoneRemoval]
}
