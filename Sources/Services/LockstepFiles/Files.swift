import Glibc
@_spi(Services) import Lockstep

/// A replicated file system. Every member has all files on its disk.
///
/// ```swift
/// let files = try await node.files()
/// try await files.createDirectory("config")
/// try await files.write(Array("port = 80".utf8), to: "config/web.toml")
/// print(try await files.list("config").map(\.name))
/// ```
///
/// Each call is atomic and linearizable, also with the mounts of `lockstep mount`. Paths begin at the root of the file system, with or
/// without a slash. New files belong to the user of this process. Calls check no permissions.
///
/// All calls throw ``FileError``, and the `LockstepError` of any call of a group.
public struct Files: Sendable {
    /// The name of the files that `lockstep store` hosts and `lockstep mount` shows.
    public static let defaultName = "files"
    /// The capacity of new files, in bytes: 1 TiB. A disk that is nearly full refuses growth before that.
    public static let defaultCapacity = 1 << 40

    package let tree: FileTree.Handle

    package init(_ tree: FileTree.Handle) { self.tree = tree }

    /// Returns the files as they were at a time, for reading. Calls throw `historyUnavailable` if the group's retention does not reach
    /// back to that time, and `unsupported` if they would change something.
    public func at(time: Timestamp) -> Files { Files(tree.at(time: time)) }

    // MARK: - Reading

    /// Returns the bytes of a file from an offset on: `count` bytes, or fewer at the end of the file. One call reads at most 256 MiB.
    public func read(_ path: String, from offset: Int = 0, count: Int = .max) async throws -> [UInt8] {
        try await tree.read(path.location, from: offset, count: count, handle: nil)
    }

    /// Returns the attributes of a file; nil if there is none. With `followingLink` false, a symbolic link is described itself.
    public func attributes(of path: String, followingLink: Bool = true) async throws -> FileAttributes? {
        do {
            // A missing directory on the path is an error of the tree, and a missing last name is nil.
            return try await tree.attributes(at: path.location, follows: followingLink)
        } catch let error as FileError where error.code == .notFound {
            return nil
        }
    }

    /// Returns the entries of a directory, sorted by the bytes of their names.
    ///
    /// A listing of more than 4,096 entries is not atomic. It has each name that exists during the whole call exactly once.
    public func list(_ path: String = "/") async throws -> [DirectoryEntry] {
        try await tree.entries(of: path.location)
    }

    /// Returns the target of a symbolic link.
    public func target(ofLink path: String) async throws -> String {
        String(decoding: try await tree.target(ofLink: path.location), as: UTF8.self)
    }

    /// Returns the capacity, and the space that the files take.
    public func usage() async throws -> FileUsage { try await tree.usage() }

    // MARK: - Writing

    /// Creates a file, or replaces it as a rename would: a program that has the old file open keeps reading the old bytes.
    ///
    /// A new file gets `permissions`. A replacement keeps the permissions and the owner of the old file. One call carries up to
    /// `NodeConfiguration.valueLimitBytes`; build a larger file under another name with ``append(_:to:)``, and then move it.
    @discardableResult
    public func write(_ bytes: [UInt8], to path: String, permissions: UInt32 = 0o644) async throws -> FileAttributes {
        try await tree.afterMounts {
            try await $0.replace(path.location, NewFile(.file, permissions), content: Blob(bytes))
        }
    }

    /// Creates a file, or throws ``FileError/Code/exists``. Of several callers, exactly one succeeds.
    @discardableResult
    public func create(_ path: String, with bytes: [UInt8] = [], permissions: UInt32 = 0o644) async throws
        -> FileAttributes
    {
        try await tree.afterMounts {
            try await $0.create(path.location, NewFile(.file, permissions), content: Blob(bytes))
        }
    }

    /// Overwrites bytes of an existing file, which grows if necessary. A gap before the offset reads as zeros.
    public func write(_ bytes: [UInt8], to path: String, at offset: Int) async throws {
        _ = try await tree.afterMounts { try await $0.write(Blob(bytes), to: path.location, at: offset, handle: nil) }
    }

    /// Adds bytes at the end of an existing file, and returns their offset.
    @discardableResult
    public func append(_ bytes: [UInt8], to path: String) async throws -> Int {
        try await tree.afterMounts { try await $0.write(Blob(bytes), to: path.location, at: nil, handle: nil) }
    }

    /// Cuts a file to a size in bytes, or extends it with zeros.
    public func truncate(_ path: String, to size: Int) async throws {
        _ = try await tree.afterMounts {
            try await $0.setAttributes(AttributeChange(size: size), at: path.location, follows: true, handle: nil)
        }
    }

    /// Changes the given attributes of a file, and keeps the others.
    @discardableResult
    public func setAttributes(
        of path: String, permissions: UInt32? = nil, user: UInt32? = nil, group: UInt32? = nil,
        accessed: Timestamp? = nil,
        modified: Timestamp? = nil
    ) async throws -> FileAttributes {
        var change = AttributeChange()
        change.permissions = permissions
        change.user = user
        change.group = group
        change.accessed = accessed.map { .at($0) }
        change.modified = modified.map { .at($0) }
        return try await tree.afterMounts {
            try await $0.setAttributes(change, at: path.location, follows: true, handle: nil)
        }
    }

    /// Sets the most bytes that the files may take. A capacity below the present use removes nothing.
    public func setCapacity(_ bytes: Int) async throws { try await tree.setCapacity(bytes) }

    // MARK: - Names

    /// Creates a directory, whose parent must exist.
    @discardableResult
    public func createDirectory(_ path: String, permissions: UInt32 = 0o755) async throws -> FileAttributes {
        try await tree.afterMounts {
            try await $0.create(path.location, NewFile(.directory, permissions), content: Blob())
        }
    }

    /// Creates a symbolic link. A relative target begins at the directory of the link.
    @discardableResult
    public func createSymbolicLink(_ path: String, to target: String) async throws -> FileAttributes {
        try await tree.afterMounts {
            try await $0.create(path.location, NewFile(.symbolicLink, 0o777), content: Blob(Array(target.utf8)))
        }
    }

    /// Gives a file a further name, as a hard link does.
    @discardableResult
    public func link(_ path: String, as newPath: String) async throws -> FileAttributes {
        try await tree.afterMounts { try await $0.link(path.location, as: newPath.location) }
    }

    /// Moves a file or a directory. With `replacing`, a file or an empty directory at the destination is removed in the same step.
    public func move(_ path: String, to destination: String, replacing: Bool = true) async throws {
        try await tree.afterMounts {
            try await $0.move(path.location, to: destination.location, replacing ? .replace : .refuse)
        }
    }

    /// Swaps two files or directories, which must both exist.
    public func exchange(_ path: String, with other: String) async throws {
        try await tree.afterMounts { try await $0.move(path.location, to: other.location, .exchange) }
    }

    /// Removes a file, a link or an empty directory.
    public func remove(_ path: String) async throws {
        try await tree.afterMounts { try await $0.remove(path.location, isDirectory: nil) }
    }
}

extension FileTree.Handle {
    /// Returns all entries of a directory, sorted by the bytes of their names.
    func entries(of location: Location) async throws -> [DirectoryEntry] {
        var entries = [DirectoryEntry]()
        var directory = location
        while true {
            let position = entries.last?.position ?? 0
            let page = try await list(directory, after: position, count: TreeLimits.listedEntriesMax)
            entries += page
            guard page.count >= TreeLimits.listedEntriesMax else { break }
            // The first entry is ".". By its number, the listing stays with this directory even if that is moved.
            directory = Location(entries[0].attributes.id)
        }
        entries.removeAll { $0.position <= DirectoryEntry.parentPosition }
        return entries.sorted { $0.nameBytes.lexicographicallyPrecedes($1.nameBytes) }
    }
}

extension String {
    fileprivate var location: Location { Location(Location.root, Array(utf8)) }
}

extension NewFile {
    fileprivate init(_ kind: FileAttributes.Kind, _ permissions: UInt32) {
        self.init(mode: kind.rawValue | (permissions & ModeBits.permissions), user: geteuid(), group: getegid())
    }
}

extension Node {
    /// Hosts a file system, and returns it. Every member but witnesses calls this once, with the same arguments.
    ///
    /// - Parameters:
    ///   - name: The name of the group. File systems with different names are independent.
    ///   - options: The options of the group. The default is durable, and needs a node with a data directory. The retention of its
    ///     snapshots decides how far ``Files/at(time:)`` reaches back.
    /// - Throws: The errors of hosting a group.
    public func files(
        _ name: String = Files.defaultName, options: GroupOptions = GroupOptions(durability: .everyMember)
    ) async throws
        -> Files
    {
        var options = options
        // The largest write of a mount fits into a quarter of this ring, and so travels in one piece.
        if options.ringBytes == nil { options.ringBytes = 8 << 20 }
        // At the memory limit, programs must still be able to read files, and to remove or truncate them.
        options.allowedAtMemoryLimit.formUnion([
            "remove", "setAttributes", "open", "pin", "releaseOrphans", "replaceByEmptyFile", "close", "lock",
            "setCapacity", "grantLease",
            "endLeases", "sweep", "removeBlocks",
        ])
        return Files(try await host(GroupID(name), options: options) { FileTree(actorSystem: $0) })
    }
}

extension Client {
    /// Returns a file system that the members of the cluster host.
    ///
    /// - Throws: `groupNotHosted` if no member hosts the files in time.
    public func files(_ name: String = Files.defaultName) async throws -> Files {
        Files(try await session(with: FileTree.self, GroupID(name)))
    }
}
