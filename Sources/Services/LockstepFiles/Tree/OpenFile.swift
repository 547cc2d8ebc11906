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

/// The way in which a handle reads its file.
@Wire
package enum ReadAccess: Codable, Sendable {
    /// Each read is a call.
    case direct
    /// The kernel keeps the pages, so the file must not change.
    case cached
}

/// The numbers of the handles that only read one file.
@Wire
struct ReaderCounts: Codable, Sendable {
    var all = 0
    var cached = 0
}
