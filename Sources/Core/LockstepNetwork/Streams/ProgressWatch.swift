import CLockstep
import LockstepControlPlane
import NIOCore

/// A connection that a ``ProgressWatch`` can examine and end.
protocol WatchedSocket: Sendable {
    /// Passes the socket to a C function. Returns false if the function fails, or the connection has ended.
    func withSocket(_ call: (Int32) -> Int32) -> Bool

    /// Ends the connection at once.
    func abort()
}

/// Ends a connection whose bytes the peer's host does not acknowledge. It belongs to an event loop.
///
/// `TCP_USER_TIMEOUT` would also end a healthy connection whose reader is busy.
final class ProgressWatch {
    /// The checks are counted instead of the time, so that a pause of this host is not held against the peer.
    private static let checksPerLimit: Int64 = 4

    private let socket: any WatchedSocket
    private let loop: any EventLoop
    private let limit: StreamLimit
    /// The count of acknowledged bytes at the last check; nil if no bytes waited for the peer's host then.
    private var waitingAt: UInt64?
    private var stalledChecks: Int64 = 0
    private var nextCheck: Scheduled<Void>?

    /// Watches a connection until it ends. Call it on the event loop.
    @discardableResult
    init(_ socket: any WatchedSocket, _ limit: StreamLimit, on loop: any EventLoop) {
        self.socket = socket
        self.limit = limit
        self.loop = loop
        scheduleCheck()
    }

    /// Releases the connection before the next check would.
    func cancel() { nextCheck?.cancel() }

    private func scheduleCheck() {
        let pause = TimeAmount.nanoseconds(limit.stalled.nanoseconds / Self.checksPerLimit)
        nextCheck = loop.assumeIsolated().scheduleTask(in: pause) { self.check() }
    }

    private func check() {
        nextCheck = nil
        var progress = lockstep_tcp_progress()
        guard socket.withSocket({ lockstep_tcp_read_progress($0, &progress) }) else { return }
        let isExcused = limit.waitsForReader && progress.is_window_closed
        let isWaiting = progress.is_waiting && !isExcused
        let isStalled = isWaiting && progress.acknowledged == waitingAt
        stalledChecks = isStalled ? stalledChecks + 1 : 0
        waitingAt = isWaiting ? progress.acknowledged : nil
        guard stalledChecks >= Self.checksPerLimit else { return scheduleCheck() }
        // An orderly end would wait after the bytes that do not arrive. A reset may still reach the peer.
        _ = socket.withSocket { lockstep_tcp_reset_on_close($0) }
        socket.abort()
    }
}

/// The socket of a channel. It may be used only on the channel's thread.
private struct ChannelSocket: WatchedSocket {
    let channel: any Channel

    func withSocket(_ call: (Int32) -> Int32) -> Bool {
        // The only error is that the channel is closed.
        let result = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            call($0)
        }
        return result == 0
    }

    func abort() { channel.close(promise: nil) }
}

extension Channel {
    /// Gives a connection its time limit, or closes the connection if that fails. Call it on the channel's thread.
    package func enforce(_ limit: StreamLimit) {
        let socket = ChannelSocket(channel: self)
        let seconds = Int32(clamping: limit.idle.components.seconds)
        guard socket.withSocket({ lockstep_tcp_keep_alive($0, seconds) }) else { return close(promise: nil) }
        let watch = ProgressWatch(socket, limit, on: eventLoop)
        closeFuture.assumeIsolated().whenComplete { _ in watch.cancel() }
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
        _ = ChannelSocket(channel: self).withSocket { lockstep_tcp_retransmit_early($0) }
    }
}
