import Lockstep

/// The description of a file, a directory or a link, as `stat` reports it.
@Wire
public struct FileAttributes: Codable, Sendable, Hashable {
    /// The type of a file. The raw value is that of `S_IFMT`.
    public enum Kind: UInt32, Codable, Sendable {
        /// A regular file.
        case file = 0o100000
        /// A directory.
        case directory = 0o040000
        /// A symbolic link.
        case symbolicLink = 0o120000
        /// A named pipe, which connects only the processes of one mount.
        case pipe = 0o010000
        /// The name of a socket, which only the processes of one mount can reach.
        case socket = 0o140000
    }

    /// The inode number. No other file ever gets this number, not even after a restore.
    public let id: UInt64
    /// The type and the permissions, as in `st_mode`.
    package internal(set) var mode: UInt32
    /// The number of the user that owns the file.
    public internal(set) var user: UInt32
    /// The number of the group that owns the file.
    public internal(set) var group: UInt32
    /// The number of names of a file. A directory has two, and one more for each subdirectory.
    public internal(set) var linkCount = 0
    /// The bytes of a file or of a link's target, or the number of entries of a directory.
    public internal(set) var size = 0
    /// The bytes that are stored. Holes in a file are not stored.
    public internal(set) var storedBytes = 0
    /// The time that was last set as the time of access. Reading does not change it.
    public internal(set) var accessed: Timestamp
    /// The time of the last change of the content, by the group's clock, unless another time was set.
    public internal(set) var modified: Timestamp
    /// The time of the last change of the content or of the attributes.
    public internal(set) var changed: Timestamp

    /// The type of the file.
    public var kind: Kind { Kind(rawValue: mode & ModeBits.type) ?? .file }

    /// The permission bits, such as `0o644`. Mounts enforce them, and ``Files`` does not.
    public var permissions: UInt32 { mode & ModeBits.permissions }
}
