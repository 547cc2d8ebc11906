/// The hashes by which the audit compares a map on disk: for each recent view, the sum of the hashes of its writes.
///
/// A hash of the contents would need a read for each write, and a single sum would differ for ever after a change of the types.
struct WriteSums: Codable, Sendable {
    struct Ended: Codable, Sendable {
        /// The index in the log at which the next view has begun.
        let index: UInt64
        let sum: UInt64
    }

    /// The number of ended views that are compared. A member that returns has replayed such views.
    private static let endedMax = 4

    var present: UInt64 = 0
    /// False if this release has not hashed all writes of the present view.
    var isWhole = true
    private(set) var ended: [Ended] = []

    mutating func beginView(at index: UInt64) {
        if isWhole, present != 0 { ended = ended.suffix(Self.endedMax - 1) + [Ended(index: index, sum: present)] }
        present = 0
        isWhole = true
    }
}
