import Lockstep

/// A name, and the directory that has it.
@Wire
struct Name: Codable, Sendable, Hashable {
    let directory: UInt64
    let bytes: [UInt8]
}

/// The file that a name stands for, and the position of the name in its directory.
@Wire
struct Link: Codable, Sendable {
    var file: UInt64
    /// The place of the name in listings, which stays the same when the name gets another file.
    let position: UInt64
}
