import Lockstep

/// A path, and the directory at which it begins. An empty path names the base itself, which may then be any file.
@Wire
package struct Location: Codable, Sendable, Hashable {
    /// The inode number of the root directory, which FUSE prescribes.
    package static let root: UInt64 = 1

    /// The inode number of the directory at which the path begins.
    package let base: UInt64
    package let path: [UInt8]

    package init(_ base: UInt64, _ path: [UInt8] = []) {
        self.base = base
        self.path = path
    }
}
