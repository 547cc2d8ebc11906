import CLockstep
import DequeModule
import Glibc
import LockstepControlPlane
import LockstepFabric
import NIOCore
import Synchronization

/// One end of a connection between hosts, for a thread that polls. Each message follows its length, in 4 bytes,
/// little-endian. Descriptors cannot be sent.
///
/// SwiftNIO's thread makes the connection and moves its bytes, also while the polling thread is busy. The threads at both ends of a client's
/// connection never are, so they take that socket over once the key is proved (``DirectMessages``).
final class TCPSocket: StreamSocket {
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
        /// True if the polling thread takes the socket over at the next opportunity.
        var wantsDirect = false
        var direct: DirectMessages?
        /// Counts the socket that was taken over in the process's budget.
        var share: ConnectionBudget.Share?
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

    /// The means to end a connection that SwiftNIO has handed over. It keeps no socket open.
    final class Handover: Sendable {
        private struct Connection {
            let abort: @Sendable () -> Void
        }

        private let connection = Mutex<Connection?>(nil)

        fileprivate func onAbort(_ abort: @escaping @Sendable () -> Void) {
            connection.withLock { $0 = Connection(abort: abort) }
        }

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
        if let direct = state.withLock({ $0.direct.take() }) {
            DirectMessages.finish(direct, by: .now() + DirectSocket.lastWordsMax)
        }
        guard let channel = state.withLock(\.channel) else { return }
        channel.close(mode: .output, promise: nil)
        channel.eventLoop.scheduleTask(in: DirectSocket.lastWordsMax) { channel.close(promise: nil) }
    }

    // MARK: - For the thread that polls

    var isOnOneHost: Bool { false }

    func mayBe(_ node: String) -> Bool { state.withLock { $0.names?.contains(node) ?? true } }

    var problem: String? { state.withLock(\.problem) }

    func recognize() -> Bool {
        guard let channel = state.withLock(\.channel) else { return true }
        let hasRoom = ConnectionBudget.shared.recognize(channel, isMember: purpose != .clients && purpose != .channels)
        if hasRoom { takeOverIfOfClient() }
        return hasRoom
    }

    /// Lets the polling thread take the socket over after the next message from the peer, if the connection is a client's.
    func takeOverIfOfClient() { state.withLock { $0.wantsDirect = $0.purpose == .clients } }

    /// The purpose that the caller has stated.
    var purpose: StreamPurpose? {
        get { state.withLock(\.purpose) }
        set { state.withLock { $0.purpose = newValue } }
    }

    var unreadBytes: Int { state.withLock(\.inboxBytes) }

    func polled(forRoom wantsRoom: Bool) -> pollfd {
        state.withLock { state in
            guard let direct = state.direct else { return pollfd(reading: wake.reader) }
            var polled = direct.polled
            if wantsRoom { polled.events |= Int16(POLLOUT) }
            // The socket has no event for the messages that were read already. The pipe stays readable from the takeover on.
            return state.inbox.isEmpty && !state.isClosed ? polled : pollfd(reading: wake.reader)
        }
    }

    func peer() -> (user: UInt32, process: Int32) { (getuid(), 0) }

    func send(_ bytes: [UInt8], numbers: [Int32]) -> Int32 {
        precondition(numbers.isEmpty, "a descriptor cannot be handed to another host")
        return state.withLock { state in
            guard !state.isClosed else { return -EPIPE }
            guard (state.direct?.unsentBytes ?? state.outboxBytes) <= ControlLimit.waitingBytesMax else {
                state.wantsRoom = true
                return -EAGAIN
            }
            if let direct = state.direct {
                direct.send(bytes)
            } else {
                state.outboxBytes += state.outbox.writeMessage(bytes)
                beginSending(&state)
            }
            return 0
        }
    }

    func receive() -> ControlArrival {
        state.withLock { state in
            if state.direct != nil { return receiveDirectly(&state) }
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

    private func receiveDirectly(_ state: inout State) -> ControlArrival {
        state.direct?.flush()
        if state.inbox.isEmpty, !state.isClosed, let end = state.direct?.receive(into: &state.inbox) {
            state.isClosed = true
            if case .tooLong = end { state.isTooLong = true }
        }
        if let bytes = state.inbox.popFirst() { return .message(bytes, []) }
        return state.isTooLong ? .tooLong : state.isClosed ? .closed : .nothing
    }

    func abort() {
        end()
        state.withLock { $0.direct?.abort() }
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

    /// Takes the socket from SwiftNIO, if that is wanted and SwiftNIO has no bytes to write. Call it between two received messages.
    func takeOver(_ channel: any Channel) -> Bool {
        state.withLock { state in
            guard state.wantsDirect, !state.isClosed, !state.isSending else { return false }
            let share = ConnectionBudget.shared.share(of: channel)
            // Without a free descriptor, SwiftNIO keeps the socket.
            guard let socket = try? DirectSocket(taking: channel) else { return false }
            state.direct = DirectMessages(socket)
            state.share = share
            state.channel = nil
            state.inboxBytes = 0
            handover.onAbort { [weak self] in self?.abort() }
            // The polling thread has to learn of the new descriptor.
            wake.wake()
            return true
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
        handover.onAbort(connection.abort)
        // This thread still moves the bytes of the mesh and of clients.
        _ = lockstep_slice(TimeSlice.ofMovers)
        do {
            let socket = try DirectSocket(taking: channel)
            if let message = successor.lastMessage {
                var bytes = ByteBuffer()
                bytes.writeMessage(message)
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
