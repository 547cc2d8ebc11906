import Lockstep

/// A name in a directory.
@Wire
public struct DirectoryEntry: Codable, Sendable, Hashable {
    /// The bytes of the name, which a mount may have created in any encoding.
    public let nameBytes: [UInt8]
    /// The attributes of the file that has the name.
    public let attributes: FileAttributes
    /// The position of the entry in its directory, which stays the same while the name exists.
    package let position: UInt64

    /// The name. Bytes that are not UTF-8 become U+FFFD.
    public var name: String { String(decoding: nameBytes, as: UTF8.self) }

    /// The position of the entry ".".
    static let selfPosition: UInt64 = 1
    /// The position of the entry "..". All other entries come after it.
    static let parentPosition: UInt64 = 2
}
