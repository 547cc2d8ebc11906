import LockstepFabric
import NIOCore
import Synchronization

/// One connection of the fabric, to one peer and for one channel: it sends a thread's pushes.
final class TCPConnection: Sendable {
    /// The most bytes that wait for a peer that does not read; then the connection ends.
    private let waitingBytesMax: Int
    /// The time allowed for flushed data to leave when the connection closes.
    private static let lastWordsMax = TimeAmount.seconds(1)
    private let isCalled: Bool
    /// The most bytes that the calling thread writes itself; more are left to the connection's thread.
    private static let directMax = 16 << 10
    private let state: Mutex<State>

    fileprivate struct State {
        var channel: (any Channel)?
        /// The buffers that are flushed but not yet given to the socket.
        var waiting: [ByteBuffer] = []
        var waitingBytes = 0
        /// Sent buffers that can be filled again: fresh memory costs more than the copy into it.
        var spare: [ByteBuffer] = []
        var isSending = false
        /// False until the other side is known to listen for frames.
        var maySend: Bool
        /// The socket for direct writes when no bytes are queued.
        var direct: DirectSocket?
        var isFenced = false
        var isClosed = false
    }

    let inbox: TCPInbox

    /// - Parameter isCalled: True at the side that must hear from the other first.
    init(_ inbox: TCPInbox, isCalled: Bool, waitingBytesMax: Int) {
        self.inbox = inbox
        self.isCalled = isCalled
        self.waitingBytesMax = waitingBytesMax
        state = Mutex(State(maySend: !isCalled))
    }

    var isOpen: Bool { state.withLock { !$0.isClosed } }

    var waitingBytes: Int { state.withLock { $0.waitingBytes } }

    /// The socket, unless the connection's thread writes to it: SwiftNIO reads unasked after a write has failed.
    var idleSocket: DirectSocket? { state.withLock { $0.isSending ? nil : $0.direct } }

    // MARK: - Sending

    /// Queues the bytes, and replaces them with an empty buffer. Queued bytes leave together once earlier ones have.
    func send(_ bytes: inout ByteBuffer) {
        let (channel, isTooMuch): ((any Channel)?, Bool) = state.withLock { state in
            guard !state.isFenced, !state.isClosed else {
                bytes.clear()
                return (nil, false)
            }
            if bytes.readableBytes <= Self.directMax, state.sendNow(&bytes) { return (nil, false) }
            state.take(&bytes)
            return (state.begin(), state.waitingBytes > waitingBytesMax)
        }
        if isTooMuch {
            state.withLock { _ = $0.giveAll() }
            close()
        } else if let channel {
            channel.eventLoop.execute { [self] in sendWaiting(on: channel) }
        }
    }

    /// Writes the queued buffers. Call it on the connection's thread.
    private func sendWaiting(on channel: any Channel) {
        let (buffers, isClosed) = state.withLock { state in
            if state.waiting.isEmpty { state.isSending = false }
            return (state.giveAll(), state.isClosed)
        }
        guard let last = buffers.last else {
            if isClosed { Self.finish(channel) }
            return
        }
        for buffer in buffers.dropLast() { channel.write(buffer, promise: nil) }
        channel.writeAndFlush(last).whenSuccess { [self] in
            state.withLock { state in
                state.reuse(buffers)
                // All earlier writes have been sent by now.
                if !state.isClosed, state.direct == nil { state.direct = DirectSocket(of: channel) }
            }
            // Not called here: a write that completes at once would recurse, and overflow the stack.
            channel.eventLoop.execute { self.sendWaiting(on: channel) }
        }
    }

    // MARK: - The connection's thread

    /// Starts using the established connection.
    func begin(on channel: any Channel) {
        let isLate = state.withLock { state in
            state.channel = channel
            return state.isClosed
        }
        if isLate { return channel.close(promise: nil) }
        // Tell the other side that this one is listening.
        var greeting = ByteBuffer(integer: TCPFrame.wake, endianness: .little)
        if !isCalled { send(&greeting) }
    }

    /// Records that the other side listens, and sends the queued bytes.
    func noteHeard() {
        let channel = state.withLock { state in
            state.maySend = true
            return state.begin()
        }
        if let channel { sendWaiting(on: channel) }
    }

    // MARK: - The end

    /// Fences the connection: after this returns, nothing more arrives, and nothing leaves that was not flushed before.
    func fence() {
        inbox.fence()
        state.withLock { $0.isFenced = true }
    }

    /// Ends the connection. Flushed data is still sent, and the peer's data received, if that happens soon.
    func close() {
        let (channel, isSending): ((any Channel)?, Bool) = state.withLock { state in
            guard !state.isClosed else { return (nil, false) }
            state.isClosed = true
            state.direct = nil
            return (state.channel, state.isSending)
        }
        guard let channel else { return }
        if !isSending { Self.finish(channel) }
        channel.eventLoop.scheduleTask(in: Self.lastWordsMax) { channel.close(promise: nil) }
    }

    /// Closes the sending direction. The peer closes then; closing first would drop data that it has not read yet.
    private static func finish(_ channel: any Channel) { channel.close(mode: .output, promise: nil) }
}

extension TCPConnection.State {
    /// The most buffers that are kept for reuse.
    private static let spareMax = 4
    /// The largest capacity of a buffer that is kept for reuse.
    private static let spareBytesMax = 4 << 20
    /// The size up to which data is copied to the end of the queued bytes.
    private static let smallMax = 4 << 10

    /// Returns the channel on which to start sending; nil if sending need not or cannot start.
    fileprivate mutating func begin() -> (any Channel)? {
        guard maySend, !isSending, !waiting.isEmpty, let channel else { return nil }
        isSending = true
        return channel
    }

    /// Sends bytes on the calling thread, if that is allowed and there is room; some may be left.
    fileprivate func sendNow(_ bytes: inout ByteBuffer) -> Bool {
        guard let direct, !isSending, waiting.isEmpty, direct.write(&bytes) else { return false }
        bytes.clear()
        return true
    }

    /// Queues the bytes, and leaves an empty buffer in their place.
    fileprivate mutating func take(_ bytes: inout ByteBuffer) {
        waitingBytes += bytes.readableBytes
        if !waiting.isEmpty, bytes.readableBytes <= Self.smallMax {
            waiting[waiting.count - 1].writeBuffer(&bytes)
            bytes.clear()
        } else {
            waiting.append(bytes)
            bytes = spare.popLast() ?? ByteBuffer()
        }
    }

    /// Removes and returns all queued buffers.
    fileprivate mutating func giveAll() -> [ByteBuffer] {
        defer {
            waiting = []
            waitingBytes = 0
        }
        return waiting
    }

    /// Takes back buffers whose bytes have left.
    fileprivate mutating func reuse(_ buffers: consuming [ByteBuffer]) {
        while spare.count < Self.spareMax, var buffer = buffers.popLast() {
            guard buffer.capacity <= Self.spareBytesMax else { continue }
            // Not `clear()`, which allocates new memory while the storage has another reference.
            buffer.moveReaderIndex(to: 0)
            buffer.moveWriterIndex(to: 0)
            spare.append(buffer)
        }
    }
}
