import Glibc
import LockstepLog
import Synchronization

/// The file in which a node keeps the last state of a group that was found to differ.
package final class EvidenceFile: Sendable {
    let path: String
    private let directory: LocalDisk
    private let writing = Mutex(())

    /// The characters of the names that the file's name keeps. With the rest, they must fit into 255 bytes.
    private static let nameLengthMax = 180

    package init(of group: GroupID, _ configuration: NodeConfiguration) {
        let temporary = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        directory = LocalDisk(configuration.dataDirectory ?? temporary)
        let name = "\(configuration.cluster)/\(configuration.name)/\(group)"
        let readable = name.prefix(Self.nameLengthMax).map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "-" }
        path = "\(directory.path)/diverged-\(String(readable))-\(String(StableHash.of(name), radix: 16)).state"
    }

    /// Replaces the file by a state. It blocks.
    func save(_ state: CapturedState) throws {
        try writing.withLock { _ in
            let bytes = try state.encoded()
            unlink(path)
            // The refill needs room for the state too, and a full disk would end the node.
            if let free = directory.space?.freeBytes, free < 3 * bytes.count {
                throw LogError.failed("write", path, errno: ENOSPC)
            }
            // Exclusive, because another user may have put a link into a temporary directory.
            let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            guard file >= 0 else { throw LogError.failed("create", path, errno: errno) }
            defer { close(file) }
            var rest = bytes[...]
            while !rest.isEmpty {
                let count = rest.withUnsafeBytes { write(file, $0.baseAddress, $0.count) }
                guard count >= 0 || errno == EINTR else { throw LogError.failed("write", path, errno: errno) }
                rest = rest.dropFirst(max(count, 0))
            }
        }
    }
}
