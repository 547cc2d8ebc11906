import LockstepLog

/// The part of a member's snapshot that a mirror has.
struct SnapshotProgress: Codable, Sendable {
    let snapshot: Snapshot
    /// The number of complete layers.
    var layers = 0
    /// The number of frames of the next layer.
    var frames = 0
}
