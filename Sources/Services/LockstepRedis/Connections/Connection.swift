import DequeModule
import LockstepServing
import LockstepStore
import NIOCore

/// The socket of one client, with the commands that it has sent and the replies that it has yet to read.
@RedisLoop
final class Connection: @preconcurrency ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// The unprocessed input at which the connection stops reading.
    private static let inputBytesMax = 1 << 20
    /// The unsent output at which the client's commands wait. The connection then reads all input, up to the server's limit for
    /// buffers, because many clients send a whole pipeline before they read its first reply.
    private static let outputBytesMax = 64 << 20
    /// The time from which a wait counts as long. A client that closes its socket right after sending expects its commands to run. A
    /// client that closes it after a long wait has given up, and may have sent its commands again.
    private static let longWait = TimeAmount.milliseconds(200)
    /// The time in which a client must read its last replies. Otherwise a dead client would keep its socket and its buffers.
    private static let finishTimeout = TimeAmount.seconds(60)
    /// The largest buffer for replies that is kept for the next command. An idle connection must take little memory.
    private static let keptReplyBytesMax = 1 << 14
    /// The size of the buffers of a long reply. Each buffer is freed when it is sent.
    private static let pieceBytes = 256 << 10
    /// The connections that wait in ``flushSoon()``.
    private static var unflushed: Deque<Connection> = []

    /// The bytes that all connections of the process have received and sent.
    @exclusivity(unchecked) static var traffic = (input: 0, output: 0)

    let channel: any Channel
    @exclusivity(unchecked) var parser = CommandParser()
    /// The replies that ``flush()`` sends.
    @exclusivity(unchecked) var reply = Reply()
    /// True while replies are dropped, after `CLIENT REPLY`.
    @exclusivity(unchecked) var isMuted = false
    /// The bytes that the session holds for this client, such as the commands of a transaction.
    var heldBytes = 0 { didSet { account() } }
    /// True when the client will send nothing more.
    private(set) var hasEnded = false
    /// True after ``stopReading()``.
    @exclusivity(unchecked) private(set) var isStopping = false
    /// Called when ``hasEnded`` becomes true.
    var onEnd: (() -> Void)?
    /// Called when ``nextInput()`` may have another result than ``Input/nothingYet``.
    @exclusivity(unchecked) var onInput: (() -> Void)?
    @exclusivity(unchecked) private(set) var unsentBytes = 0 {
        didSet { replyMemory.noteUnsent(unsentBytes - oldValue, of: self) }
    }
    /// True while a read waits for memory, which this client may free only after it has sent its whole pipeline.
    var readsAllInput = false { didSet { resumeReading() } }
    @exclusivity(unchecked) private(set) var bufferedBytes = 0

    private let noteBuffered: (_ change: Int) -> Void
    private let replyMemory: ReplyMemory
    private let progress = Signal()
    private let socket: PlainSocket?
    @exclusivity(unchecked) private var input = ByteBuffer()
    /// Commands that were parsed, and have not run.
    @exclusivity(unchecked) private var parsed: Deque<[ByteString]> = []
    @exclusivity(unchecked) private var protocolError: CommandError?
    @exclusivity(unchecked) private(set) var isClosed = false
    /// True while the session waits for input, so that the connection reads even beyond ``inputBytesMax``.
    @exclusivity(unchecked) private var needsInput = true
    @exclusivity(unchecked) private(set) var lastInput = NIODeadline.now()
    /// True if the client has ended long after its last input.
    private var hasEndedLate = false
    private var postponedRead: ChannelHandlerContext?

    init(
        _ channel: any Channel, of port: PortConfiguration, _ replyMemory: ReplyMemory,
        noteBuffered: @escaping (_ change: Int) -> Void
    ) {
        self.channel = channel
        self.replyMemory = replyMemory
        socket = PlainSocket(channel, of: port)
        self.noteBuffered = noteBuffered
    }

    // MARK: - Commands

    enum Input {
        case command([ByteString])
        case nothingYet
        /// No further command will come.
        case end
    }

    /// Returns the next command. If there is none yet, it sends the replies so far.
    func nextInput() -> Input {
        let hasRoom = unsentBytes < Self.outputBytesMax
        let isOpen = !isClosed && !isStopping
        if isOpen, hasRoom, let command = availableCommand() { return .command(command) }
        let isExhausted = hasRoom && (protocolError != nil || hasEnded)
        guard isOpen, !isExhausted else {
            if let protocolError { reply.error(protocolError) }
            return .end
        }
        if hasRoom { needsInput = true }
        flushSoon()
        resumeReading()
        return .nothingYet
    }

    /// Tells the session of a change, but not at once: the session itself may have caused it.
    private func noteProgress() {
        progress.send()
        RedisLoop.eventLoop.execute { RedisLoop.assumeIsolated { self.onInput?() } }
    }

    /// Lets `answer` reply to the `GET` commands that come next, until it returns false.
    func answerGets(_ answer: (ByteString, inout Reply) -> Bool) {
        guard parsed.isEmpty, protocolError == nil, !isStopping, unsentBytes < Self.outputBytesMax else { return }
        parser.takeGets(from: &input) { answer($0, &reply) }
    }

    /// Returns the next command if it has arrived.
    func availableCommand() -> [ByteString]? {
        if let command = parsed.popFirst() { return command }
        guard protocolError == nil else { return nil }
        // SwiftNIO reads into the same memory again unless this connection still has it.
        defer { if input.readableBytes == 0, input.capacity > 0 { input = ByteBuffer() } }
        do {
            return try parser.next(from: &input)
        } catch {
            protocolError = error
            return nil
        }
    }

    /// Discards all further commands, because the server stops. A command that is on its way to a shard still gets its reply.
    func stopReading() {
        // A client that has ended cannot notice a stop, so its remaining commands run.
        guard !hasEnded else { return }
        isStopping = true
        lastInput = .now()
        noteEnd()
        resumeReading()
    }

    /// Makes commands the next ones again.
    func putBack(_ commands: some Collection<[ByteString]>) { parsed.prepend(contentsOf: commands) }

    /// Returns true if a command that has waited since `start` must not run any more.
    ///
    /// - Parameter wasRefused: True if the cluster has refused the command. A node that was paused cannot tell when its client has ended.
    func hasGivenUp(since start: NIODeadline, wasRefused: Bool = false) -> Bool {
        (wasRefused ? hasEnded : hasEndedLate) && .now() >= start + Self.longWait
    }

    /// Calls `body` when ``hasGivenUp(since:wasRefused:)`` becomes true, unless ``onEnd`` is changed before the client ends.
    func whenGivingUp(since start: NIODeadline, _ body: @escaping @Sendable () -> Void) {
        onEnd = { [unowned self] in if hasEndedLate { _ = RedisLoop.schedule(at: start + Self.longWait, body) } }
        if hasEnded { onEnd.take()?() }
    }

    // MARK: - Replies

    func flush() {
        if !isMuted { send(reply.bytes) }
        reply.bytes.removeAll(keepingCapacity: reply.bytes.capacity <= Self.keptReplyBytesMax)
        account()
    }

    /// Flushes after all ready sockets are read. A client with many connections is then woken once, and not for each reply.
    private func flushSoon() {
        guard !reply.bytes.isEmpty else { return account() }
        Self.unflushed.append(self)
        guard Self.unflushed.count == 1 else { return }
        RedisLoop.eventLoop.execute {
            RedisLoop.assumeIsolated { while let next = Self.unflushed.popFirst() { next.flush() } }
        }
    }

    /// Sends bytes ahead of ``reply``.
    func send(_ bytes: [UInt8]) {
        guard !bytes.isEmpty, !isClosed else { return }
        Self.traffic.output += bytes.count
        let sent = unsentBytes == 0 ? socket?.write(bytes) ?? 0 : 0
        guard sent < bytes.count else { return }
        unsentBytes += bytes.count - sent
        for start in stride(from: sent, to: bytes.count, by: Self.pieceBytes) {
            let piece = bytes[start...].prefix(Self.pieceBytes)
            channel.write(channel.allocator.buffer(bytes: piece)).whenComplete { [count = piece.count] _ in
                RedisLoop.assumeIsolated { self.noteSent(count) }
            }
        }
        channel.flush()
        account()
    }

    /// Sends bytes, and waits until the client has read most of them. Throws if the client has left or does not read.
    func sendAndDrain(_ bytes: [UInt8]) async throws {
        send(bytes)
        let deadline = NIODeadline.now() + Self.finishTimeout
        while unsentBytes > Self.pieceBytes, !hasEnded, .now() < deadline {
            try await Task.sleep(for: .milliseconds(2))
        }
        if hasEnded || .now() >= deadline { throw CancellationError() }
    }

    private func noteSent(_ count: Int) {
        let wasWaiting = unsentBytes >= Self.outputBytesMax || hasEnded
        unsentBytes -= count
        account()
        if wasWaiting { noteProgress() }
    }

    /// Sends the last replies, and closes the socket when the client has read them, or after ``finishTimeout``.
    func finish() async {
        flush()
        noteEnd()
        let alarm = RedisLoop.schedule(at: .now() + Self.finishTimeout) { self.close() }
        while unsentBytes > 0, !isClosed { await progress.wait() }
        if isStopping { await linger() }
        alarm.cancel()
        close()
    }

    /// Tells the client that no reply follows, and waits until the client has stopped sending.
    private func linger() async {
        channel.close(mode: .output, promise: nil)
        while !isClosed, channel.isActive, .now() < lastInput + PortConfiguration.linger {
            let alarm = RedisLoop.schedule(at: lastInput + PortConfiguration.linger) { self.progress.send() }
            await progress.wait()
            alarm.cancel()
        }
    }

    /// Closes the socket at once, and drops all that waits.
    func close() {
        guard !exchange(&isClosed, with: true) else { return }
        input = ByteBuffer()
        parsed = []
        postponedRead = nil
        channel.close(promise: nil)
        account()
        noteEnd()
    }

    /// Tells the server how the memory of this connection has changed.
    private func account() {
        let bytes = isClosed ? 0 : input.readableBytes + parser.partialBytes + heldBytes + unsentBytes
        if bytes != bufferedBytes { noteBuffered(bytes - exchange(&bufferedBytes, with: bytes)) }
    }

    private func noteEnd() {
        let endsAfterLongWait = !hasEnded && .now() >= lastInput + Self.longWait
        if isClosed || endsAfterLongWait { hasEndedLate = true }
        hasEnded = true
        onEnd.take()?()
        noteProgress()
    }

    // MARK: - The socket

    private var wantsInput: Bool {
        // A client may read no reply until it has sent its whole pipeline.
        if isStopping { return true }
        return !hasEnded
            && (needsInput || readsAllInput || input.readableBytes < Self.inputBytesMax
                || unsentBytes >= Self.outputBytesMax)
    }

    private func resumeReading() { if wantsInput { postponedRead.take()?.read() } }

    func read(context: ChannelHandlerContext) { if wantsInput { context.read() } else { postponedRead = context } }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isClosed else { return }
        guard !isStopping else {
            lastInput = .now()
            return
        }
        Self.traffic.input += unwrapInboundIn(data).readableBytes
        if input.readableBytes == 0 {
            input = unwrapInboundIn(data)
        } else {
            if input.readerIndex > input.readableBytes { input.discardReadBytes() }
            input.writeImmutableBuffer(unwrapInboundIn(data))
        }
        needsInput = false
        lastInput = .now()
        account()
    }

    func channelReadComplete(context: ChannelHandlerContext) { onInput?() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event as? ChannelEvent == .inputClosed { noteEnd() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    /// The commands that have arrived still run, as in Redis, although their replies cannot be sent.
    func channelInactive(context: ChannelHandlerContext) {
        postponedRead = nil
        noteEnd()
    }
}
