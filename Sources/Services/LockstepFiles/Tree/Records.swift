import Lockstep

/// A path, and the directory at which it begins. An empty path names the base itself, which may then be any file.
@Wire
package struct Location: Codable, Sendable, Hashable {
    package static let root: UInt64 = 1

    package let base: UInt64
    package let path: [UInt8]

    package init(_ base: UInt64, _ path: [UInt8] = []) {
        self.base = base
        self.path = path
    }
}

/// The type, the permissions and the owner of a file that is to be created.
@Wire
package struct NewFile: Codable, Sendable {
    package let mode: UInt32
    package let user: UInt32
    package let group: UInt32

    package init(mode: UInt32, user: UInt32, group: UInt32) {
        self.mode = mode
        self.user = user
        self.group = group
    }
}

/// The attributes that one update changes. Nil keeps an attribute.
@Wire
package struct AttributeChange: Codable, Sendable {
    @Wire
    package enum Time: Codable, Sendable {
        case now
        case at(Timestamp)
    }

    package var permissions: UInt32?
    package var user: UInt32?
    package var group: UInt32?
    package var size: Int?
    package var accessed: Time?
    package var modified: Time?

    package init(size: Int? = nil) { self.size = size }
}

/// The effect of a move on a target that exists.
@Wire
package enum MoveRule: Codable, Sendable {
    case replace, refuse, exchange
}

/// A file as the tree keeps it.
@Wire
struct Inode: Codable, Sendable {
    var attributes: FileAttributes
    /// The number under which the blocks are kept. A file that is emptied gets a new number, so that a timer can remove the old blocks.
    var content: UInt64
    /// The parent of a directory.
    var parent: UInt64
    var openCount = 0
    /// The time since which the file has had no name and has not been open.
    var orphanedAt: UInt64?

    var id: UInt64 { attributes.id }
    var isDirectory: Bool { attributes.kind == .directory }

    /// Clears the set-user-ID and set-group-ID bits, as Linux does when a user other than root changes the content.
    mutating func dropPrivileges() { attributes.mode &= attributes.mode & 0o010 == 0 ? ~0o4000 : ~0o6000 }

    /// The bytes that the file counts against the capacity.
    var charge: Int {
        attributes.storedBytes + FileUsage.bytesPerName * (isDirectory ? 1 : max(1, attributes.linkCount))
    }
}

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
    let position: UInt64
}

/// A file that a client has opened.
@Wire
struct OpenFile: Codable, Sendable {
    let file: UInt64
    let user: UInt32
    let session: SessionKey
}

/// The key of a sorted map that keeps entries with the same first number together, such as the blocks of one file.
@Wire
struct NumberPair: Codable, Sendable, Comparable {
    let first: UInt64
    let second: UInt64

    init(_ first: UInt64, _ second: UInt64) {
        self.first = first
        self.second = second
    }

    static func < (one: Self, other: Self) -> Bool { (one.first, one.second) < (other.first, other.second) }

    /// The keys from this one on that have its first number.
    var onward: ClosedRange<Self> { self...Self(first, .max) }
}
