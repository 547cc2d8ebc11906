import LockstepFabric
import NIOCore

/// Passes the bytes of one connection to its inbox, and wakes the thread that reads the peer region.
final class TCPReceiver: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// The longest loan of the socket. A poller that is busy for longer must not make the peer's queue grow.
    private static let loanMax = TimeAmount.milliseconds(5)

    private let connection: TCPConnection
    private let waker: FabricWaker
    private let mayLend: Bool
    private let onEnd: @Sendable () -> Void
    /// True once the connection knows that the other side listens. Telling it again would wait for a sending thread.
    private var hasHeard = false
    /// True if a frame has asked to wake the thread.
    private var isWaking = false
    /// The number of bytes in the current batch of reads.
    private var batchBytes = 0
    private var isLoanTimed = false

    /// - Parameters:
    ///   - waker: Wakes the thread that the channel belongs to.
    ///   - mayLend: True if that thread is a poller.
    init(_ connection: TCPConnection, _ waker: FabricWaker, mayLend: Bool, onEnd: @escaping @Sendable () -> Void) {
        self.connection = connection
        self.waker = waker
        self.mayLend = mayLend
        self.onEnd = onEnd
    }

    func read(context: ChannelHandlerContext) {
        if !connection.inbox.isLent { context.read() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        batchBytes += bytes.readableBytes
        guard let wakes = connection.inbox.receive(&bytes) else { return context.close(promise: nil) }
        if wakes { isWaking = true }
        guard !hasHeard else { return }
        hasHeard = true
        connection.noteHeard()
    }

    /// Runs once for each batch of reads.
    func channelReadComplete(context: ChannelHandlerContext) {
        if mayLend, isWaking, batchBytes < TCPInbox.bulkMin, connection.idleSocket != nil { lend(context.channel) }
        batchBytes = 0
        wakeIfAsked()
        context.fireChannelReadComplete()
    }

    private func lend(_ channel: any Channel) {
        connection.inbox.lend(channel)
        guard !isLoanTimed else { return }
        isLoanTimed = true
        channel.eventLoop.assumeIsolated().scheduleTask(in: Self.loanMax) { [self] in
            isLoanTimed = false
            connection.inbox.endLoan()
        }
    }

    private func wakeIfAsked() {
        guard isWaking else { return }
        isWaking = false
        waker.wake()
    }

    func channelInactive(context: ChannelHandlerContext) {
        wakeIfAsked()
        onEnd()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
