import LockstepNetwork
import LockstepServing
import NIOCore
import Synchronization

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
        /// True if no further bytes will arrive.
        var hasEnded = false
        /// The task that waits for bytes.
        var reader: CheckedContinuation<Void, Never>?
    }

    /// The size from which a response counts against the limit of all connections. The socket takes a smaller response at once.
    private static let countedResponseBytes = 4 << 10
    /// The time after which a client that does not read its response is disconnected, so that the response's memory is freed.
    private static let sendTimeout = TimeAmount.seconds(60)

    let channel: any Channel
    private let socket: PlainSocket?
    private let connections: Connections
    private let state = Mutex(State())

    init(_ channel: any Channel, of port: PortConfiguration, among connections: Connections) throws {
        self.channel = channel
        socket = PlainSocket(channel, of: port)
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

    /// Sends some pieces, and waits until the system has taken them.
    func send(_ pieces: [[UInt8]]) async throws {
        var last: EventLoopFuture<Void>?
        for piece in pieces {
            let rest = piece.dropFirst(last == nil ? socket?.write(piece) ?? 0 : 0)
            if !rest.isEmpty { last = channel.write(channel.allocator.buffer(bytes: rest)) }
        }
        guard let sent = last else { return }
        channel.flush()
        let byteCount = pieces.reduce(0) { $0 + $1.count }
        if byteCount > Self.countedResponseBytes {
            connections.note(byteCount + state.withLock { $0.input.readableBytes }, of: channel)
        }
        let timer = channel.eventLoop.scheduleTask(in: Self.sendTimeout) { self.channel.close(promise: nil) }
        defer { timer.cancel() }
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
        let hasStopped = state.withLock { state in
            switch state.phase {
            case .answering:
                state.phase = .idle
                return false
            case .answeringLast:
                state.phase = .stopped
                return true
            case .idle, .stopped:
                return false
            }
        }
        if hasStopped { linger() }
    }

    /// Closes the connection as soon as it owes its client no answer.
    func stop() {
        let hasStopped = state.withLock { state in
            switch state.phase {
            case .idle:
                state.phase = .stopped
                return true
            case .answering:
                state.phase = .answeringLast
                return false
            case .answeringLast, .stopped:
                return false
            }
        }
        if hasStopped { linger() }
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

    /// Changes the state, and wakes the task that waits for bytes.
    private func wake(after change: (inout State) -> Void) {
        let reader = state.withLock { state in
            change(&state)
            return state.reader.take()
        }
        reader?.resume()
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
