import Lockstep

/// A file that a client has opened for writing, or has pinned for a reader.
@Wire
struct OpenFile: Codable, Sendable {
    let file: UInt64
    /// The user who writes through the handle; nil for a reader.
    let writer: UInt32?
    let session: SessionKey
}
