import LockstepControlPlane
import NIOCore

/// Reads the messages of a connection between hosts, as fast as the socket's owner takes them.
final class MessageHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// A violation of the protocol, other than a message that is too large.
    private enum Violation: Error {
        case emptyMessage
        case refusedPurpose
    }

    /// The size of a `StreamPurpose`. A caller that has not stated its purpose may send no larger message.
    private static let purposeBytes = 1

    /// The socket; nil once the connection has no owner.
    private weak var socket: TCPSocket?
    /// Called with the first message of a connection that has come in; nil for one that goes out.
    private var onPurpose: ((_ purpose: [UInt8]) -> Bool)?
    /// Called with the description of a problem that an operator must fix.
    private let onProblem: (_ sentence: String) -> Void
    private let decoder: FrameDecoder
    private let messages: NIOSingleStepByteToMessageProcessor<FrameDecoder>
    /// True once a message has arrived. The peer has then accepted this side's certificate.
    private var hasHeard = false
    /// False while the thread that polls has too many unread bytes.
    private var mayRead = true

    init(
        _ socket: TCPSocket, onPurpose: ((_ purpose: [UInt8]) -> Bool)? = nil,
        onProblem: @escaping (_ sentence: String) -> Void
    ) {
        self.socket = socket
        self.onPurpose = onPurpose
        self.onProblem = onProblem
        let bytesMax = onPurpose == nil ? ControlLimit.messageBytesMax : Self.purposeBytes
        decoder = FrameDecoder(bytesMax: bytesMax, endianness: .little, oversized: .fail)
        messages = NIOSingleStepByteToMessageProcessor(decoder)
    }

    func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        context.read()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        mayRead = true
        do {
            try messages.process(buffer: unwrapInboundIn(data), receive)
        } catch Violation.refusedPurpose {
            context.close(promise: nil)
        } catch {
            if let tooLarge = error as? FrameDecoder.FrameTooLarge { reportTLS(in: tooLarge.bytes, context) }
            socket?.end(isTooLong: true)
            context.close(promise: nil)
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        context.fireChannelReadComplete()
        // Taking the socket closes the channel, which must not end the connection.
        if hasHeard, messages.unprocessedBytes == 0, let owner = socket.take(), !owner.takeOver(context.channel) {
            socket = owner
        }
        if mayRead { context.read() }
    }

    func channelInactive(context: ChannelHandlerContext) {
        onPurpose = nil
        socket?.end()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        socket?.end()
        context.close(promise: nil)
    }

    private func receive(_ message: [UInt8]) throws(Violation) {
        guard !message.isEmpty else { throw .emptyMessage }
        if let onPurpose = onPurpose.take() {
            decoder.bytesMax = ControlLimit.messageBytesMax
            guard onPurpose(message) else { throw .refusedPurpose }
        } else {
            hasHeard = true
            mayRead = socket?.take(message) ?? false
        }
    }

    /// Reports a peer that speaks TLS. The header of a TLS record looks like the length of a message that is too large.
    private func reportTLS(in bytes: ByteBuffer, _ context: ChannelHandlerContext) {
        guard let kind = TLSRecord(bytes) else { return }
        // Send an alert, so that the caller learns of the mismatch too.
        if kind == .handshake { context.writeAndFlush(wrapOutboundOut(TLSRecord.refusal), promise: nil) }
        onProblem(TLSRecord.sentence)
    }
}
