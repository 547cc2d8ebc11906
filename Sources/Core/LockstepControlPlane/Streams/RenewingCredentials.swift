import Glibc
import Logging
import Synchronization

/// Credentials that follow their files, so that new connections use a renewed certificate or authority.
///
/// Changed files are read when they have stayed the same for one interval. If they are not valid together, as in the middle of
/// a renewal, the former credentials stay in use.
@_spi(Services)
public final class RenewingCredentials: StreamCredentials {
    /// A function that reads the files and checks them.
    public typealias Read = @Sendable () throws(LockstepError) -> any StreamCredentials

    private struct State {
        var credentials: any StreamCredentials
        /// The versions of the files that are in use, and those of the last look.
        var used: [FileVersion?]
        var seen: [FileVersion?]
        /// The last error that was logged.
        var lastError: String?
        var isLooking = false
    }

    private let paths: [String]
    private let read: Read
    private let logger: Logger
    private let state: Mutex<State>

    /// Reads the credentials from the files at `paths`.
    public init(_ paths: [String], logger: Logger, read: @escaping Read) throws(LockstepError) {
        self.paths = paths
        self.read = read
        self.logger = logger
        let versions = paths.map(FileVersion.init)
        state = Mutex(State(credentials: try read(), used: versions, seen: versions))
    }

    /// The credentials for a new connection.
    public var current: any StreamCredentials { state.withLock { $0.credentials } }
    /// The time from which peers refuse the current credentials, in seconds since 1970.
    public var validUntil: Int { current.validUntil }

    /// Looks at the files once in each interval, until the credentials are released.
    public func watch(every interval: Duration) {
        Task { [weak self] in
            while await sleepUnlessCancelled(for: interval), let self {
                // A file system may hang, so each look has a thread of its own, and looks do not pile up.
                guard !state.withLock({ exchange(&$0.isLooking, with: true) }) else { continue }
                BlockingThread.run(named: "lockstep-disk") {
                    self.look()
                    self.state.withLock { $0.isLooking = false }
                }
            }
        }
    }

    /// Takes the files if they have changed, and have not changed since the last look. It blocks.
    func look() {
        let versions = paths.map(FileVersion.init)
        guard state.withLock({ exchange(&$0.seen, with: versions) == versions && $0.used != versions }) else { return }
        do {
            let credentials = try read()
            guard paths.map(FileVersion.init) == versions else { return }
            state.withLock {
                $0.credentials = credentials
                $0.used = versions
                $0.lastError = nil
            }
            logger.notice(
                "new connections use the renewed certificate files",
                metadata: ["valid until": "\(utcText(credentials.validUntil))"])
        } catch {
            // The next look tries again: a certificate may not be valid yet.
            let reason = error.message
            guard state.withLock({ exchange(&$0.lastError, with: reason) }) != reason else { return }
            logger.warning(
                "the changed certificate files cannot be used, so the former ones stay in use",
                metadata: ["reason": "\(reason)"])
        }
    }
}

/// The numbers that change when a file is written or replaced, or gets another owner or mode.
private struct FileVersion: Equatable {
    let inode: ino_t
    let size: Int
    let seconds: Int
    let nanoseconds: Int

    /// Returns nil if the file is missing. Symbolic links are followed, as Kubernetes renews a secret by replacing one.
    init?(_ path: String) {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        inode = status.st_ino
        size = Int(status.st_size)
        seconds = status.st_ctim.tv_sec
        nanoseconds = status.st_ctim.tv_nsec
    }
}
