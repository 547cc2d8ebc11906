import Dispatch
import Glibc
import Lockstep
import LockstepFiles
import Synchronization

/// Decides which files the kernel may cache, and drops their pages when they have changed. `docs/internals/files.md` has the rules.
final class PageCache: Sendable {
    /// The most files that are remembered. A file that is forgotten only loses its pages at its next use.
    private static let filesMax = 1 << 16
    /// The age from which no further change can have the same time, even through a node whose clock is behind.
    private static let settlingTime = Duration.seconds(1)

    private let patterns: [String]
    /// The files whose names match, each with the name under which the kernel has last looked it up.
    private let names = Mutex<[UInt64: Location]>([:])
    /// The attributes of the version that a file's pages show at least. A file whose pages may be older is missing.
    private let versions = Mutex<[UInt64: FileAttributes]>([:])
    /// The file of each open handle through which the kernel may have pages.
    private let users = Mutex<[UInt64: UInt64]>([:])

    /// - Parameter patterns: The names of the cached files, with the wildcards of a shell.
    init(patterns: [String]) { self.patterns = patterns }

    /// Notes the result of a lookup, which the kernel makes before it opens a file.
    func note(_ file: FileAttributes, named location: Location) {
        guard file.kind == .file else { return }
        let name = String(decoding: location.path, as: UTF8.self)
        let matches = patterns.contains { fnmatch($0, name, 0) == 0 }
        // With a second name, another process may be about to open the file under that name.
        guard matches || file.linkCount == 1 else { return }
        names.withLock { Self.set(matches ? location : nil, for: file.id, in: &$0) }
    }

    /// Returns the name under which a file may be cached; nil if it has no such name.
    func name(of file: UInt64) -> Location? { names.withLock { $0[file] } }

    /// Notes that the kernel may have pages of a file through a handle, or with nil that the handle is closed.
    func note(handle: UInt64, hasPagesOf file: UInt64?) { users.withLock { $0[handle] = file } }

    /// The open files of which the kernel may have pages.
    var filesInUse: Set<UInt64> { users.withLock { Set($0.values) } }

    /// Returns when the kernel has no pages of a file that are older than some attributes.
    ///
    /// - Parameter asked: A time before the attributes were read.
    func validate(_ file: FileAttributes, asked: Timestamp, in session: FuseSession) async {
        if let cached = versions.withLock({ $0[file.id] }) {
            // The pages of a replaced file are its only copy after a lost session.
            let isOnlyReplaced = file.linkCount == 0 && file.modified == cached.modified && file.size == cached.size
            if file.changed == cached.changed || isOnlyReplaced { return }
        }
        await withCheckedContinuation { continuation in
            DispatchQueue.global().async {
                session.dropPages(of: file.id)
                continuation.resume()
            }
        }
        versions.withLock { Self.set(file.changed + Self.settlingTime < asked ? file : nil, for: file.id, in: &$0) }
    }

    private static func set<Value>(_ value: Value?, for file: UInt64, in files: inout [UInt64: Value]) {
        if value != nil, files.count >= filesMax, files[file] == nil, let other = files.keys.first {
            files[other] = nil
        }
        files[file] = value
    }
}
