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
    /// The files whose names match, each with the attributes of the version that its pages show at least; nil if the pages may be older.
    private let files = Mutex<[UInt64: FileAttributes?]>([:])

    /// - Parameter patterns: The names of the cached files, with the wildcards of a shell.
    init(patterns: [String]) { self.patterns = patterns }

    /// Notes the result of a lookup, which the kernel makes before it opens a file.
    func note(_ file: FileAttributes, named name: [UInt8]) {
        guard file.kind == .file else { return }
        let name = String(decoding: name, as: UTF8.self)
        let matches = patterns.contains { fnmatch($0, name, 0) == 0 }
        files.withLock { files in
            // With a second name, another process may be about to open the file under that name.
            if !matches, file.linkCount == 1 { files[file.id] = nil }
            guard matches, files[file.id] == nil else { return }
            if files.count >= Self.filesMax, let other = files.keys.first { files[other] = nil }
            files[file.id] = .some(nil)
        }
    }

    func contains(_ file: UInt64) -> Bool { files.withLock { $0[file] != nil } }

    /// Lets the next ``validate(_:asked:in:)`` drop the pages of a file.
    func forgetVersion(of file: UInt64) { files.withLock { $0[file] = .some(nil) } }

    /// Returns when the kernel has no pages of a file that are older than some attributes.
    ///
    /// - Parameter asked: A time before the attributes were read.
    func validate(_ file: FileAttributes, asked: Timestamp, in session: FuseSession) async {
        if case let cached?? = files.withLock({ $0[file.id] }) {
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
        files.withLock { $0[file.id] = .some(file.changed + Self.settlingTime < asked ? file : nil) }
    }
}
