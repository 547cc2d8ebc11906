import CLockstep
import Glibc
import LockstepLog

/// Checks for nodes with durable groups.
extension Finding {
    /// Checks a data directory or, if it is missing, the directory in which a node would create it.
    static func ofDataDirectory(_ path: String) -> Finding {
        var parts = LocalDisk(path).path.split(separator: "/")
        // The trailing slash makes the check fail for a file.
        var existing: String { "/" + parts.map { "\($0)/" }.joined() }
        while !parts.isEmpty, lockstep_file_system(existing) == -Int64(ENOENT) { parts.removeLast() }
        guard access(existing, R_OK | W_OK | X_OK) == 0 else {
            let reason = String(cString: strerror(errno))
            return .bad(
                "The data directory \"\(path)\" cannot be written: \(reason).",
                fix: "Give this user read and write access to the directory, or choose another directory.")
        }
        return fileSystem(lockstep_file_system(existing), of: path)
    }

    /// - Parameter type: The number of the file system in `linux/magic.h`.
    static func fileSystem(_ type: Int64, of path: String) -> Finding {
        let subject = "The data directory \"\(path)\""
        let fix = "Move it to a local disk with ext4 or XFS."
        return switch type {
        case 0xEF53: .good("\(subject) is on ext4, ext3 or ext2.")
        case 0x5846_5342: .good("\(subject) is on XFS.")
        case 0x0102_1994, 0x8584_58F6:
            .bad("\(subject) is in memory (tmpfs or ramfs), and is lost when the host restarts.", fix: fix)
        case 0x9123_683E:
            .warning(
                "\(subject) is on btrfs, which copies on write: each commit is slower, and needs free space.",
                fix: fix)
        case 0x794C_7630:
            .warning("\(subject) is on overlayfs, and is lost with its container.", fix: "Move it to a volume.")
        default:
            .warning(
                "\(subject) is on a file system that this check does not know (0x\(String(type, radix: 16))).",
                fix: fix)
        }
    }
}
