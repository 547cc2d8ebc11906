import FoundationEssentials
import Glibc
import Lockstep
import LockstepLog

/// A folder that no start needs. It is removed with this object, or by the next start.
final class ScratchFolder: Sendable {
    let path: String

    /// Chooses a new name, and creates nothing yet.
    init(in parent: String) { path = "\(parent)/\(LocalDisk.scratchPrefix)\(String(randomNumber(), radix: 16))" }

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

    // The next start removes a folder that stays.
    deinit { try? LocalDisk(path).removeAll() }
}
