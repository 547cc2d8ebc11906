import Lockstep
import LockstepNetwork
import NIOCore

/// A TCP connection that carries frames, each after its length in four bytes. It belongs to its event loop.
///
/// The protocol repairs every loss. So a message is dropped if its peer does not read, and a peer is dropped if its message is malformed.
final class Connection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let unsentBytesMax = 16 << 20

    /// The size of the largest frame that is read.
    var bytesMax: Int {
        get { decoder.bytesMax }
        set { decoder.bytesMax = newValue }
    }
    var onClose: () -> Void = {}
    private(set) var heardAt = LocalClock.now
    private let channel: any Channel
    private let receive: (Frame, Connection) -> Void
    private let decoder: FrameDecoder
    private let frames: NIOSingleStepByteToMessageProcessor<FrameDecoder>
    private var unsentBytes = 0
    private var batch: ByteBuffer?

    /// Serves a channel. It must be called on the channel's event loop.
    init(_ channel: any Channel, bytesMax: Int, receive: @escaping (Frame, Connection) -> Void) throws {
        self.channel = channel
        self.receive = receive
        decoder = FrameDecoder(bytesMax: bytesMax, endianness: .big, oversized: .skip)
        frames = NIOSingleStepByteToMessageProcessor(decoder)
        try channel.pipeline.syncOperations.addHandler(self)
    }

    /// Gives a new channel its options and its time limit. It must be called on the channel's event loop.
    static func prepare(_ channel: any Channel) throws {
        try channel.setConnectionOptions()
        // A peer that does not read may be a liar, and gets no more time than a silent peer.
        channel.closeWhenStalled()
    }

    /// True if much of what was sent has not been taken by the peer.
    var isCongested: Bool { unsentBytes > 1 << 20 }

    var isDrained: Bool { unsentBytes == 0 }

    func close() { channel.close(promise: nil) }

    /// Sends encoded frames, together with the others of this turn of the event loop. Returns false if they are dropped.
    @discardableResult
    func send(_ frames: [[UInt8]]) -> Bool {
        guard unsentBytes < Self.unsentBytesMax else { return false }
        if batch == nil {
            batch = ByteBuffer()
            channel.eventLoop.assumeIsolated().execute { self.flush() }
        }
        for bytes in frames {
            unsentBytes += 4 + bytes.count
            batch?.writeInteger(UInt32(bytes.count))
            batch?.writeBytes(bytes)
        }
        return true
    }

    private func flush() {
        guard let batch = batch.take() else { return }
        channel.writeAndFlush(batch).assumeIsolated().whenComplete { _ in self.unsentBytes -= batch.readableBytes }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        heardAt = LocalClock.now
        do {
            try frames.process(buffer: unwrapInboundIn(data)) { bytes in
                let frame: Frame = try WireReader.value(in: bytes)
                receive(frame, self)
            }
        } catch {
            // The sender may be a liar, so a malformed frame only ends its connection.
            close()
        }
    }

    func channelInactive(context: ChannelHandlerContext) { exchange(&onClose, with: {})() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }
}
