import CLockstep
import DequeModule
import Glibc
import LockstepControlPlane
import LockstepFabric
import NIOCore
import Synchronization

/// One end of a connection between hosts, for a thread that polls. Each message follows its length, in 4 bytes,
/// little-endian. Descriptors cannot be sent.
final class TCPSocket: StreamSocket {
    /// The time that the other side may take to read the last messages.
    private static let lastWordsMax = TimeAmount.seconds(1)

    /// The socket itself, and the two ends of the pipe that wakes the polling thread.
    static let descriptorCount = 3

    private struct State {
        var channel: (any Channel)?
        /// The channels that try to connect, until one of them has.
        var attempts: [any Channel] = []
        var inbox: Deque<[UInt8]> = []
        var inboxBytes = 0
        /// The messages that are sent next, in one piece: each write costs the connection's thread more than a short message does.
        var outbox = ByteBuffer()
        /// The bytes of all messages that the socket has not taken yet.
        var outboxBytes = 0
        var isSending = false
        /// Set when a message found no room: the thread is woken when there is some.
        var wantsRoom = false
        var isTooLong = false
        var isClosed = false
        var problem: String?
        /// The names that the other side has shown a certificate for; nil if it has shown none.
        var names: Set<String>?
        var purpose: StreamPurpose?
        /// The time limit of the connection; nil if it has none.
        var limit: StreamLimit?
        /// The channel of the fabric that takes the connection over from this socket.
        var successor: Successor?
    }

    private struct Successor {
        let memory: TCPMemory
        let channel: FabricChannel
        let own: SharedMemoryRegion
        /// It leaves after the handover, so that SwiftNIO cannot read the frames with which the peer answers.
        let lastMessage: [UInt8]?
    }

    /// The connection of the fabric that a socket has become. It outlives the socket.
    final class Handover: Sendable {
        fileprivate let connection = Mutex<TCPConnection?>(nil)

        func abort() { connection.withLock { $0.take() }?.abort() }
    }

    let handover = Handover()

    private let state = Mutex(State())
    /// Readable as long as there is data to receive.
    private let wake: PollWake

    init() throws(RendezvousError) { wake = try PollWake() }

    // A pending write retains the socket until it is sent. The peer closes when it has read the data: closing first
    // would drop the unread part.
    deinit {
        guard let channel = state.withLock(\.channel) else { return }
        channel.close(mode: .output, promise: nil)
        channel.eventLoop.scheduleTask(in: Self.lastWordsMax) { channel.close(promise: nil) }
    }

    // MARK: - For the thread that polls

    var isOnOneHost: Bool { false }

    func mayBe(_ node: String) -> Bool { state.withLock { $0.names?.contains(node) ?? true } }

    var problem: String? { state.withLock(\.problem) }

    func recognize() -> Bool {
        guard let channel = state.withLock(\.channel) else { return true }
        return ConnectionBudget.shared.recognize(channel, isMember: purpose != .clients && purpose != .channels)
    }

    /// The purpose that an incoming connection has stated.
    var purpose: StreamPurpose? {
        get { state.withLock(\.purpose) }
        set { state.withLock { $0.purpose = newValue } }
    }

    var unreadBytes: Int { state.withLock(\.inboxBytes) }

    func polled(forRoom wantsRoom: Bool) -> pollfd { pollfd(reading: wake.reader) }

    func peer() -> (user: UInt32, process: Int32) { (getuid(), 0) }

    func send(_ bytes: [UInt8], numbers: [Int32]) -> Int32 {
        precondition(numbers.isEmpty, "a descriptor cannot be handed to another host")
        return state.withLock { state in
            guard !state.isClosed else { return -EPIPE }
            guard state.outboxBytes <= ControlLimit.waitingBytesMax else {
                state.wantsRoom = true
                return -EAGAIN
            }
            state.outboxBytes += Self.write(bytes, to: &state.outbox)
            beginSending(&state)
            return 0
        }
    }

    func receive() -> ControlArrival {
        state.withLock { state in
            if let bytes = state.inbox.popFirst() {
                state.inboxBytes -= bytes.count
                if state.inboxBytes <= ControlLimit.unreadBytesMax { state.channel?.read() }
                if state.inbox.isEmpty, !state.isClosed { wake.clear() }
                return .message(bytes, [])
            }
            if state.isTooLong { return .tooLong }
            if state.isClosed { return .closed }
            wake.clear()
            return .nothing
        }
    }

    func abort() {
        end()
        for channel in state.withLock({ $0.attempts + [$0.channel].compactMap(\.self) }) { channel.close(promise: nil) }
    }

    func hand(
        to memory: any StreamMemory, for channel: FabricChannel, of own: SharedMemoryRegion, sending message: [UInt8]?
    ) {
        guard let memory = memory as? TCPMemory else {
            preconditionFailure("a socket's memory must be of its own network")
        }
        state.withLock { state in
            state.successor = Successor(memory: memory, channel: channel, own: own, lastMessage: message)
            guard let channel = state.channel else { return }
            channel.eventLoop.execute { [self] in handOver(channel) }
        }
    }

    // MARK: - Sending, on the connection's thread

    /// Appends a message after its length, and returns the number of bytes.
    @discardableResult
    private static func write(_ message: [UInt8], to bytes: inout ByteBuffer) -> Int {
        bytes.writeInteger(UInt32(message.count), endianness: .little) + bytes.writeBytes(message)
    }

    private func beginSending(_ state: inout State) {
        guard !state.isSending, state.outbox.readableBytes > 0, let channel = state.channel else { return }
        state.isSending = true
        channel.eventLoop.execute { [self] in sendWaiting(on: channel) }
    }

    private func sendWaiting(on channel: any Channel) {
        let messages = takeOutbox()
        guard messages.readableBytes > 0 else { return }
        channel.writeAndFlush(messages).whenSuccess { [self] in
            noteLeft(messages.readableBytes)
            // Not called here: a write that completes at once would recurse, and overflow the stack.
            channel.eventLoop.execute { self.sendWaiting(on: channel) }
        }
    }

    private func takeOutbox() -> ByteBuffer {
        state.withLock { state in
            state.isSending = state.outbox.readableBytes > 0
            defer { state.outbox = ByteBuffer() }
            return state.outbox
        }
    }

    private func noteLeft(_ byteCount: Int) {
        state.withLock { state in
            state.outboxBytes -= byteCount
            guard state.wantsRoom, state.outboxBytes <= ControlLimit.waitingBytesMax else { return }
            state.wantsRoom = false
            wake.wake()
        }
    }

    // MARK: - The connection's thread

    /// Records the names that the other side has shown a certificate for.
    func note(names: Set<String>) { state.withLock { $0.names = names } }

    /// Gives the connection its time limit.
    func enforce(_ limit: StreamLimit?, on channel: any Channel) {
        state.withLock { $0.limit = limit }
        if let limit { channel.enforce(limit) }
    }

    /// Records a channel that tries to connect.
    func noteAttempt(on channel: any Channel) { state.withLock { $0.attempts.append(channel) } }

    /// Starts using the established connection.
    func begin(on channel: any Channel) {
        let (isClosed, isHandedOver) = state.withLock { state in
            state.channel = channel
            state.attempts = []
            beginSending(&state)
            return (state.isClosed, state.successor != nil)
        }
        // Outside the lock, because closing calls `end` on this thread.
        if isClosed { channel.close(promise: nil) }
        if isHandedOver { handOver(channel) }
    }

    /// Queues a received message. Returns false if reading must pause.
    func take(_ message: [UInt8]) -> Bool {
        state.withLock { state in
            if state.inbox.isEmpty { wake.wake() }
            state.inbox.append(message)
            state.inboxBytes += message.count
            return state.inboxBytes <= ControlLimit.unreadBytesMax
        }
    }

    /// Records that the connection has ended.
    ///
    /// - Parameter problem: The description of a problem that an operator must fix.
    func end(isTooLong: Bool = false, because problem: String? = nil) {
        state.withLock { state in
            guard !state.isClosed else { return }
            state.isClosed = true
            state.isTooLong = isTooLong
            state.problem = problem
            state.outbox = ByteBuffer()
            wake.wake()
        }
    }

    /// Takes the socket from SwiftNIO. The peer has answered all earlier messages, and sends nothing before the last message.
    private func handOver(_ channel: any Channel) {
        let (successor, limit) = state.withLock { state in
            state.channel = nil
            return (state.successor.take(), state.limit)
        }
        guard let successor else { return }
        let connection = successor.memory.connections[successor.channel.number]
        handover.connection.withLock { $0 = connection }
        // This thread still moves the bytes of the mesh and of clients.
        _ = lockstep_slice(TimeSlice.ofMovers)
        do {
            let socket = try DirectSocket(taking: channel)
            if let message = successor.lastMessage {
                var bytes = ByteBuffer()
                Self.write(message, to: &bytes)
                socket.send(&bytes)
            }
            try successor.memory.begin(successor.channel, on: socket, of: successor.own)
            if let limit { ProgressWatch(connection, limit, on: channel.eventLoop) }
        } catch {
            channel.close(promise: nil)
            successor.memory.close()
            successor.own.waker(of: .membership).wake()
        }
    }
}
