import Lockstep

/// A file as the tree keeps it.
@Wire
struct Inode: Codable, Sendable {
    var attributes: FileAttributes
    /// The number under which the blocks are kept. A file that is emptied gets a new number, so that a timer can remove the old blocks.
    var content: UInt64
    /// The parent of a directory.
    var parent: UInt64
    /// The number of handles with which the file is open.
    var openCount = 0
    /// The number of those handles that may write.
    var writerCount = 0
    /// The time since which the file has had no name and has not been open, in nanoseconds; nil for all other files. No two files have the same time.
    var orphanedAt: UInt64?
    /// True if a truncating open has given the file's name to a new file. Programs take both for one file, so only the new file can be locked.
    var isSuperseded = false

    var id: UInt64 { attributes.id }
    var isDirectory: Bool { attributes.kind == .directory }

    /// Clears the set-user-ID and set-group-ID bits, as Linux does when a user other than root changes the content.
    mutating func dropPrivileges() {
        attributes.mode &= ~ModeBits.setUserID
        // If the group may not execute the file, the set-group-ID bit grants nothing, and stays.
        if attributes.mode & ModeBits.groupExecute != 0 { attributes.mode &= ~ModeBits.setGroupID }
    }

    /// The bytes that the file counts against the capacity.
    var charge: Int {
        // The links of a directory are not names of its own, and a file without a name still takes the space of its inode.
        let names = isDirectory ? 1 : max(1, attributes.linkCount)
        return attributes.storedBytes + names * FileUsage.bytesPerName
    }
}
