import Lockstep
import NIOCore
import NIOPosix

/// A TCP connection that carries messages, each after its length in four bytes. It belongs to its event loop.
///
/// The protocol repairs every loss. So a message is dropped if its peer does not read, and a peer is dropped if its message is malformed.
final class Connection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// The size of the largest message from a stranger, and from a party, which may send a checkpoint.
    static let (strangerBytesMax, partyBytesMax) = (Constitution.bodyBytesMax + 4096, 128 << 20)
    private static let unsentBytesMax = 16 << 20

    var bytesMax = strangerBytesMax
    var onClose: () -> Void = {}
    private(set) var heardAt = now()
    private let channel: any Channel
    private let receive: (Message, Connection) -> Void
    private var received = ByteBuffer()
    /// The bytes of a message that is too large, and is passed over.
    private var skippedBytes = 0
    private var unsentBytes = 0
    private var batch: ByteBuffer?

    /// Serves a channel. It must be called on the channel's event loop.
    init(_ channel: any Channel, receive: @escaping (Message, Connection) -> Void) throws {
        (self.channel, self.receive) = (channel, receive)
        try channel.pipeline.syncOperations.addHandler(self)
    }

    /// True if much of what was sent has not been taken by the peer.
    var isCongested: Bool { unsentBytes > 1 << 20 }

    func close() { channel.close(promise: nil) }

    /// Sends an encoded message, together with the others of this turn of the event loop.
    func send(_ bytes: [UInt8]) {
        guard unsentBytes < Self.unsentBytesMax, bytes.count <= Self.partyBytesMax else { return }
        unsentBytes += 4 + bytes.count
        if batch == nil {
            batch = ByteBuffer()
            channel.eventLoop.assumeIsolated().execute { self.flush() }
        }
        batch?.writeInteger(UInt32(bytes.count))
        batch?.writeBytes(bytes)
    }

    private func flush() {
        guard let batch = batch.take() else { return }
        channel.writeAndFlush(batch).assumeIsolated().whenComplete { _ in self.unsentBytes -= batch.readableBytes }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        heardAt = now()
        received.writeImmutableBuffer(unwrapInboundIn(data))
        while true {
            let skipped = min(skippedBytes, received.readableBytes)
            received.moveReaderIndex(forwardBy: skipped)
            skippedBytes -= skipped
            guard let count = received.getInteger(at: received.readerIndex, as: UInt32.self).map(Int.init) else {
                break
            }
            guard count <= bytesMax else {
                skippedBytes = 4 + count
                continue
            }
            guard let bytes = received.getBytes(at: received.readerIndex + 4, length: count) else { break }
            received.moveReaderIndex(forwardBy: 4 + count)
            guard let message: Message = try? WireReader.value(in: bytes) else {
                received = ByteBuffer()
                return close()
            }
            receive(message, self)
        }
        if received.readableBytes == 0 { received = ByteBuffer() } else { received.discardReadBytes() }
    }

    func channelInactive(context: ChannelHandlerContext) { exchange(&onClose, with: {})() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }
}

/// A connection with any node of one party, which is opened again when it has ended. It belongs to its event loop.
final class Dialer {
    /// The silence after which a connection is given up. A party sends its status to all its connections.
    private static let silenceMax: Int64 = 5_000_000_000

    private(set) var connection: Connection?
    /// Runs whenever a connection has opened.
    var onOpen: () -> Void = {}
    private let addresses: [NodeAddress]
    private let loop: any EventLoop
    private let receive: (Message, Connection) -> Void
    private var attempts = 0
    private var (isDialing, isClosed) = (false, false)

    init(_ addresses: [NodeAddress], on loop: any EventLoop, receive: @escaping (Message, Connection) -> Void) {
        (self.addresses, self.loop, self.receive) = (addresses, loop, receive)
    }

    /// Tries the party's next address, unless there is a connection that works.
    func tend() {
        if let connection, now() - connection.heardAt > Self.silenceMax { connection.close() }
        guard connection == nil, !isClosed, !exchange(&isDialing, with: true) else { return }
        let address = addresses[attempts % addresses.count]
        attempts += 1
        ClientBootstrap(group: loop).connectTimeout(.seconds(3)).channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .connect(host: address.host, port: address.port).assumeIsolated().whenComplete { [self] result in
                isDialing = false
                guard let channel = try? result.get() else { return }
                guard !isClosed, channel.isActive, let opened = try? Connection(channel, receive: receive) else {
                    return channel.close(promise: nil)
                }
                opened.onClose = { self.connection = nil }
                connection = opened
                onOpen()
            }
    }

    func close() {
        (isClosed, onOpen) = (true, {})
        connection?.close()
    }
}
