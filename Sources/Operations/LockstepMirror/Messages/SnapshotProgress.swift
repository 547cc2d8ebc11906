import LockstepLog

/// The part of a member's snapshot that a mirror has.
struct SnapshotProgress: Codable, Sendable {
    let snapshot: Snapshot
    /// The number of complete files. The database files come before the layers.
    var files = 0
    /// The number of frames of the next file.
    var frames = 0
}
