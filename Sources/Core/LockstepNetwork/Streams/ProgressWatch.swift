import CLockstep
import LockstepControlPlane
import NIOCore

/// Ends a connection whose bytes the peer's host does not acknowledge. It belongs to the connection's thread.
///
/// `TCP_USER_TIMEOUT` would also end a healthy connection whose reader is busy.
private final class ProgressWatch {
    /// The checks are counted instead of the time, so that a pause of this host is not held against the peer.
    private static let checksPerLimit: Int64 = 4

    private let channel: any Channel
    private let limit: StreamLimit
    /// The count of acknowledged bytes at the last check; nil if no bytes waited for the peer's host then.
    private var waitingAt: UInt64?
    private var stalledChecks: Int64 = 0
    private var nextCheck: Scheduled<Void>?

    init(_ channel: any Channel, _ limit: StreamLimit) {
        self.channel = channel
        self.limit = limit
    }

    func start() {
        scheduleCheck()
        channel.closeFuture.assumeIsolated().whenComplete { _ in self.nextCheck?.cancel() }
    }

    private func scheduleCheck() {
        let pause = TimeAmount.nanoseconds(limit.stalled.nanoseconds / Self.checksPerLimit)
        nextCheck = channel.eventLoop.assumeIsolated().scheduleTask(in: pause) { self.check() }
    }

    private func check() {
        var progress = lockstep_tcp_progress()
        guard channel.withSocket({ lockstep_tcp_read_progress($0, &progress) }) else { return }
        let isExcused = limit.waitsForReader && progress.is_window_closed
        let isWaiting = progress.is_waiting && !isExcused
        let isStalled = isWaiting && progress.acknowledged == waitingAt
        stalledChecks = isStalled ? stalledChecks + 1 : 0
        waitingAt = isWaiting ? progress.acknowledged : nil
        guard stalledChecks >= Self.checksPerLimit else { return scheduleCheck() }
        // An orderly end would wait after the bytes that do not arrive. A reset may still reach the peer.
        _ = channel.withSocket { lockstep_tcp_reset_on_close($0) }
        channel.close(promise: nil)
    }
}

extension Channel {
    /// Gives a connection its time limit, or closes the connection if that fails. Call it on the channel's thread.
    package func enforce(_ limit: StreamLimit) {
        let seconds = Int32(clamping: limit.idle.components.seconds)
        guard withSocket({ lockstep_tcp_keep_alive($0, seconds) }) else { return close(promise: nil) }
        ProgressWatch(self, limit).start()
    }

    /// Closes a connection when it has made no progress for the usual time, even if only the peer's process does not read.
    /// Call it on the channel's thread.
    public func closeWhenStalled() {
        let time = StreamLimits().long
        enforce(StreamLimit(stalled: time, idle: time, waitsForReader: false))
    }

    /// Sets the options that all connections between hosts have. Call it on the channel's thread.
    public func setConnectionOptions() throws {
        guard let options = syncOptions else { return }
        try options.setOption(.tcpOption(.tcp_nodelay), value: 1)
        try options.setOption(.socketOption(.so_keepalive), value: 1)
        // An older kernel keeps its 200 ms.
        _ = withSocket { lockstep_tcp_retransmit_early($0) }
    }

    /// Passes the socket to a C function. Returns false if the function fails, or the channel is closed.
    fileprivate func withSocket(_ call: (Int32) -> Int32) -> Bool {
        // The only error is that the channel is closed.
        let result = try? pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            call($0)
        }
        return result == 0
    }
}
