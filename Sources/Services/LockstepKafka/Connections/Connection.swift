import LockstepNetwork
import LockstepServing
import NIOCore
import Synchronization

/// The open connections of a server, with the bytes that each holds.
final class Connections: Sendable {
    /// The error for a connection beyond the limit.
    struct TooMany: Error {}

    private let (countMax, bytesMax): (Int, Int)
    private let state = Mutex((all: [ObjectIdentifier: (connection: Connection, bytes: Int)](), bytes: 0))

    init(countMax: Int, bytesMax: Int) {
        self.countMax = countMax
        self.bytesMax = bytesMax
    }

    /// The size of a response with which all connections together stay within the limit. A response is copied several times on its way.
    var responseBytesMax: Int { min(4 << 20, max(64 << 10, bytesMax / (8 * state.withLock { max(1, $0.all.count) }))) }

    fileprivate func add(_ connection: Connection) throws {
        let channel = connection.channel
        let id = ObjectIdentifier(channel)
        try state.withLock { state in
            guard state.all.count < countMax else { throw TooMany() }
            state.all[id] = (connection, 0)
        }
        channel.closeFuture.whenComplete { _ in
            self.state.withLock { $0.bytes -= $0.all.removeValue(forKey: id)?.bytes ?? 0 }
        }
    }

    /// Notes the bytes of a connection, and closes the connection with the most if all together have too many.
    fileprivate func note(_ bytes: Int, of channel: any Channel) {
        let largest: (any Channel)? = state.withLock { state in
            guard let former = state.all[ObjectIdentifier(channel)]?.bytes else { return nil }
            state.all[ObjectIdentifier(channel)]?.bytes = bytes
            state.bytes += bytes - former
            return bytes > former && state.bytes > bytesMax
                ? state.all.values.max { $0.bytes < $1.bytes }?.connection.channel : nil
        }
        largest?.close(promise: nil)
    }

    private var all: [Connection] { state.withLock { $0.all.values.map(\.connection) } }

    var isEmpty: Bool { state.withLock { $0.all.isEmpty } }

    func closeAll() { for connection in all { connection.channel.close(promise: nil) } }

    /// Closes each connection as soon as it owes its client no answer.
    func stopAll() { for connection in all { connection.stop() } }
}

/// The socket of one client. It reads only while the client's task waits for a request, so a client cannot fill the node's memory.
final class Connection: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer

    private enum Phase {
        case idle
        case answering
        /// The server stops, and the present request is the last.
        case answeringLast
        case stopped
    }

    private struct State {
        var phase = Phase.idle
        var input = ByteBuffer()
        var hasEnded = false
        var reader: CheckedContinuation<Void, Never>?
    }

    let channel: any Channel
    private let connections: Connections
    private let state = Mutex(State())

    init(_ channel: any Channel, among connections: Connections) throws {
        self.channel = channel
        self.connections = connections
        try connections.add(self)
        try channel.syncOptions?.setOption(.autoRead, value: false)
        try channel.pipeline.syncOperations.addHandler(self)
    }

    /// Waits for a request, and returns it with the further requests that have arrived, each without its length.
    ///
    /// - Returns: No requests if the client has ended, or has announced an impossible length.
    func receive(bytesMax: Int) async -> [[UInt8]] {
        while true {
            let (frames, isOver, rest) = state.withLock { state in
                // Requests are decoded here, and not when they arrive, because authentication raises the limit.
                let decoder = FrameDecoder(bytesMax: bytesMax, endianness: .big, oversized: .fail)
                var frames: [[UInt8]] = []
                do {
                    while let frame = try decoder.decode(buffer: &state.input) { frames.append(frame) }
                } catch {
                    return (frames, true, 0)
                }
                return (frames, state.hasEnded, state.input.readableBytes)
            }
            connections.note(frames.reduce(rest) { $0 + $1.count }, of: channel)
            guard frames.isEmpty, !isOver else { return frames }
            await withCheckedContinuation { reader in
                let isOutdated = state.withLock { state in
                    if !state.hasEnded, state.input.readableBytes == rest { state.reader = reader }
                    return state.reader == nil
                }
                if isOutdated { reader.resume() } else { channel.read() }
            }
        }
    }

    /// Sends bytes, and waits until the system has taken them. A client that does not read them has a minute.
    func send(_ bytes: [UInt8]) async throws {
        let sent: EventLoopFuture<Void> = channel.writeAndFlush(channel.allocator.buffer(bytes: bytes))
        let isLarge = bytes.count > 1 << 12
        if isLarge { connections.note(bytes.count + state.withLock { $0.input.readableBytes }, of: channel) }
        let alarm = channel.eventLoop.scheduleTask(in: .seconds(60)) { self.channel.close(promise: nil) }
        defer { alarm.cancel() }
        try await sent.get()
    }

    // MARK: - Stopping

    /// Makes a stop of the server wait for ``endAnswer()``. Returns false if the server has stopped, and the request must not run.
    func beginAnswer() -> Bool {
        state.withLock { state in
            guard state.phase == .idle else { return false }
            state.phase = .answering
            return true
        }
    }

    /// Lets a stop of the server close the connection.
    func endAnswer() {
        let wasLast = state.withLock { state in
            let wasLast = state.phase == .answeringLast
            if state.phase == .answering { state.phase = .idle }
            if wasLast { state.phase = .stopped }
            return wasLast
        }
        if wasLast { linger() }
    }

    fileprivate func stop() {
        let wasIdle = state.withLock { state in
            let wasIdle = state.phase == .idle
            if state.phase == .answering { state.phase = .answeringLast }
            if wasIdle { state.phase = .stopped }
            return wasIdle
        }
        if wasIdle { linger() }
    }

    /// Tells the client that no response follows, and closes the socket when the last response has had time to arrive.
    private func linger() {
        channel.close(mode: .output, promise: nil)
        channel.eventLoop.scheduleTask(in: PortConfiguration.linger) { self.channel.close(promise: nil) }
    }

    /// Closes the socket, unless it lingers after a stop.
    func close() {
        if state.withLock({ $0.phase != .stopped }) { channel.close(promise: nil) }
    }

    // MARK: - The socket

    private func wake(after change: (inout State) -> Void) {
        state.withLock { state in
            change(&state)
            return state.reader.take()
        }?.resume()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        wake { state in
            guard state.input.readableBytes > 0 else { return state.input = bytes }
            if state.input.readerIndex > 0 { state.input.discardReadBytes() }
            state.input.writeImmutableBuffer(bytes)
        }
    }

    /// Reads on after bytes that were no part of a request, such as those of a TLS handshake.
    func channelReadComplete(context: ChannelHandlerContext) { wake { _ in } }

    func channelActive(context: ChannelHandlerContext) { context.read() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed { wake { $0.hasEnded = true } }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelInactive(context: ChannelHandlerContext) {
        wake {
            $0.hasEnded = true
            $0.input = ByteBuffer()
        }
    }
}
