import Lockstep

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
