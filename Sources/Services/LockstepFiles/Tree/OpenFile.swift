import Lockstep

/// A file that a client has opened.
@Wire
struct OpenFile: Codable, Sendable {
    let file: UInt64
    let user: UInt32
    let session: SessionKey
    /// Nil for a handle that may write.
    var reading: ReadAccess?
}
