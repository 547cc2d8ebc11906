import Glibc

/// The threads and the marks with which a library watches its locks, so that the program cannot delay their end.
@_spi(Services)
public enum HoldWatch {
    /// Starts a thread that calls `step` again after each pause that it returns, until it returns nil. While the thread runs, the
    /// kernel shows the nodes of this host that a process holds locks of the cluster.
    ///
    /// - Parameters:
    ///   - cluster: The cluster's name; nil in a simulation, which leaves no mark.
    ///   - holdTimeout: The longest time for which the process keeps a lock while it is out of touch.
    /// - Throws: ``LockstepError/Code/unsupportedHost`` if the process has no thread or no descriptor left.
    public static func start(
        in cluster: String?, holdTimeout: Duration, _ step: @escaping @Sendable () -> Duration?
    ) throws(LockstepError) {
        do {
            let mark = try cluster.map { cluster in
                try LocalListener(atFree: "\(prefix(of: cluster))\(holdTimeout.nanoseconds)/\(randomNumber())")
            }
            try BlockingThread.repeating(named: "lockstep-holds") { withExtendedLifetime(mark, step) }
        } catch {
            throw LockstepError(.unsupportedHost, "A lock cannot be watched. \(error)", cause: error)
        }
    }

    /// Runs work that may block, such as the cancellation handlers of a task, on a thread of its own.
    public static func detach(_ body: @escaping @Sendable () -> Void) {
        BlockingThread.run(named: "lockstep-cancel", body)
    }

    /// Returns the longest hold timeout of the processes of this host that hold locks of a cluster; nil if none does.
    public static func longestHoldOnThisHost(in cluster: String) -> Duration? {
        abstractSocketNames(after: prefix(of: cluster)).compactMap { Int64($0.prefix { $0 != "/" }) }.max()
            .map { .nanoseconds($0) }
    }

    /// The name is hashed, because an abstract address has room for only 107 bytes.
    private static func prefix(of cluster: String) -> String {
        "lockstep-holds/\(getuid())/\(StableHash.of(cluster))/"
    }
}
