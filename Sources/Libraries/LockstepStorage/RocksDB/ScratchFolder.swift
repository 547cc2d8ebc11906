import FoundationEssentials
import Glibc
import Lockstep
import LockstepLog

/// A folder that no start needs. It is removed with this object, or by the next process.
final class ScratchFolder: Sendable {
    private static let prefix = "scratch-"
    private static let ownPrefix = "\(prefix)\(String(randomNumber(), radix: 16))-"

    let path: String

    /// Chooses a new name, and creates nothing yet.
    init(in parent: String) { path = "\(parent)/\(Self.ownPrefix)\(String(randomNumber(), radix: 16))" }

    /// Creates a folder with the files of a site, under the names that their database has given them.
    convenience init(for site: DatabaseSite) throws {
        self.init(in: site.isWritable ? site.directory.path : FileManager.default.temporaryDirectory.path)
        guard mkdir(path, 0o700) == 0 else { throw LogError.failed("create", path, errno: errno) }
        for file in site.files {
            let source = "\(site.directory.path)/\(file.file)"
            let target = "\(path)/\(file.name)"
            guard !file.name.utf8.contains(UInt8(ascii: "/")) else {
                throw LogError.damaged(source, "its name in the database is a path")
            }
            if !file.hasRows {
                // RocksDB may change these files.
                try FileManager.default.copyItem(atPath: source, toPath: target)
            } else if site.isWritable {
                try site.directory.link(file.file, to: target)
            } else {
                try FileManager.default.createSymbolicLink(atPath: target, withDestinationPath: source)
            }
        }
    }

    // The next process removes a folder that stays.
    deinit { try? FileManager.default.removeItem(atPath: path) }

    /// Removes the folders of former processes from a data directory that this process has locked.
    static func removeLeftovers(in directory: LocalDisk) throws {
        for name in try directory.list() where name.hasPrefix(prefix) && !name.hasPrefix(ownPrefix) {
            // Another group may be removing the same folder.
            try? FileManager.default.removeItem(atPath: "\(directory.path)/\(name)")
        }
    }
}
