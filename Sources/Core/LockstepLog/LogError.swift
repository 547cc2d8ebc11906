import Glibc

/// The reason why a data directory cannot be read or written.
package enum LogError: Error, Equatable, CustomStringConvertible {
    case failed(_ action: String, _ path: String, errno: Int32)
    case damaged(_ path: String, _ reason: String)
    case replaced(_ path: String)
    case locked(_ path: String)
    case olderFormat(_ path: String, format: UInt64)
    case newerFormat(_ path: String, format: UInt64)
    case otherOwner(_ path: String, LogOwner)
    case empty(_ path: String)
    case notEmpty(_ path: String)
    case unfinished(_ path: String)
    case backup(_ path: String)
    case superseded(_ path: String)

    package var description: String {
        switch self {
        case .failed(let action, let path, let errno):
            let mend =
                switch errno {
                case ENOSPC, EDQUOT: "Make room on that disk, and start again."
                case EXDEV: "Keep both directories on one file system."
                case EIO: "Check the disk, or replace it and start with an empty directory."
                default: "Name a directory that this user may read and write."
                }
            return "This process cannot \(action) \"\(path)\": \(String(cString: strerror(errno))). \(mend)"
        case .damaged(let path, let reason):
            return "The file \"\(path)\" is damaged: \(reason)."
        case .replaced(let path):
            return """
                "\(path)" was deleted or replaced while its node ran, so the node stores no more updates. Keep other programs \
                away from the data directory. Start the node with an empty directory, which the other members fill; if they \
                have lost their files too, restore a backup.
                """
        case .locked(let path):
            return
                "Another node uses the data directory \"\(path)\". Stop that node first, or give each node a directory of its own."
        case .olderFormat(let path, let format):
            return """
                The directory "\(path)" has the older format \(format), and this release needs format \(Manifest.format). Nothing was \
                changed. Run the release that wrote the directory, or move the directory away and start with an empty one.
                """
        case .newerFormat(let path, let format):
            return
                "The data directory \"\(path)\" has format \(format); this release needs format \(Manifest.format). Run a newer release."
        case .otherOwner(let path, let owner):
            return """
                The data directory "\(path)" belongs to the node "\(owner.node)" of the cluster "\(owner.cluster)". Start that \
                node with it, or name another directory.
                """
        case .notEmpty(let path):
            return "The directory \"\(path)\" is not empty, and is not overwritten. Name a new or an empty one."
        case .unfinished(let path):
            return
                "The backup or restore into \"\(path)\" is unfinished. Unless it still runs, remove the directory and begin again."
        case .backup(let path):
            return "The directory \"\(path)\" is a backup. Make data directories from it with `lockstep restore`."
        case .superseded(let path):
            return """
                The mirror of this cluster was promoted, so the node with the data directory "\(path)" serves no more. Use the promoted \
                cluster. Move the directory away, and run `lockstep mirror run` here to follow that cluster.
                """
        case .empty(let path):
            return "There is no log in \"\(path)\". Name the `dataDirectory` of a node."
        }
    }
}
