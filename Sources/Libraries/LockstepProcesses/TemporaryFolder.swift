import Glibc
import LockstepLog
import Synchronization

/// A new folder that is removed, with its contents, when it is released.
package final class TemporaryFolder: Sendable {
    package let path: String
    /// True if the folder stays, as the evidence of a failure.
    package var isKept: Bool {
        get { kept.load(ordering: .relaxed) }
        set { kept.store(newValue, ordering: .relaxed) }
    }
    private let kept = Atomic(false)

    /// - Parameter parent: Nil for `$TMPDIR`, or else `/var/tmp`: on many hosts `/tmp` is memory and no disk.
    package init(in parent: String? = nil) throws {
        let parent = LocalDisk(parent ?? getenv("TMPDIR").map { String(cString: $0) } ?? "/var/tmp").path
        let path = "\(parent)/lockstep-\(String(UInt64.random(in: 0..<1 << 48), radix: 16))"
        guard mkdir(path, 0o700) == 0 else { throw LogError.failed("create", path, errno: errno) }
        self.path = path
    }

    deinit { if !isKept { Self.remove(path) } }

    /// Removes a file or a folder, and follows no link.
    private static func remove(_ path: String) {
        guard unlink(path) != 0, errno == EISDIR else { return }
        // A folder that cannot be listed stays behind, because `deinit` has no caller to tell.
        for name in (try? LocalDisk(path).list()) ?? [] { remove("\(path)/\(name)") }
        rmdir(path)
    }
}
