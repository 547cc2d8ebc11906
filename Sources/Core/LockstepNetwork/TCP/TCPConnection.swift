import LockstepControlPlane
import LockstepFabric
import NIOCore
import NIOPosix
import Synchronization

/// One connection of the fabric, to one peer and for one channel. The channel's thread sends its pushes, and stores the peer's pushes.
final class TCPConnection: WatchedSocket, Sendable {
    /// The most reads in one turn, so that a busy peer delays the thread's other work only briefly.
    private static let readsPerTurn = 4
    /// The longest time for which delayed bytes wait for later bytes.
    private static let delayMax = TimeAmount.milliseconds(2)

    /// The threads that use a connection.
    struct Users: Sendable {
        /// The sockets of the channel's thread.
        let sockets: FabricSockets
        /// Wakes the channel's thread.
        let waker: FabricWaker
        /// Called once, when the connection has ended.
        let onEnd: @Sendable () -> Void
    }

    private struct State {
        /// Nil before the connection has begun, and after its end.
        var socket: DirectSocket?
        var users: Users?
        var inbox: TCPInbox
        var received = ByteBuffer()
        /// The flushed bytes that wait until the other side is known to read frames; nil from then on.
        var early: ByteBuffer? = ByteBuffer()
        /// The bytes that wait for later bytes, to share their packet.
        var delayed = ByteBuffer()
        var hasDelayTimer = false
        var wantsRoom = false
        var isClosed = false

        var waitingBytes: Int { early?.readableBytes ?? socket?.unsentBytes ?? 0 }
    }

    /// The most bytes that wait for a peer that does not read; then the connection ends.
    private let waitingBytesMax: Int
    private let isCalled: Bool
    private let state: Mutex<State>

    /// - Parameter isCalled: True at the side that must hear from the other first.
    init(_ inbox: sending TCPInbox, isCalled: Bool, waitingBytesMax: Int) {
        self.isCalled = isCalled
        self.waitingBytesMax = waitingBytesMax
        state = Mutex(State(inbox: inbox))
    }

    var isOpen: Bool { state.withLock { !$0.isClosed } }

    var waitingBytes: Int { state.withLock { $0.waitingBytes } }

    /// Starts using an established connection, unless this connection was closed before.
    func begin(on socket: sending DirectSocket, _ users: Users) throws(FabricError) {
        let handed = Mutex<DirectSocket?>(socket)
        try state.withLock { state throws(FabricError) in
            guard !state.isClosed, let socket = handed.withLock({ $0.take() }) else { return }
            try users.sockets.add(socket.descriptor.number) { self.serve() }
            state.socket = socket
            state.users = users
            guard !isCalled else { return }
            // An empty frame tells the other side that this side reads frames.
            state.early?.writeInteger(TCPFrame.head(of: 0..<0), endianness: .little)
            sendEarlyBytes(&state)
        }
        change { _ in true }
        users.waker.wake()
    }

    /// Runs an operation, and lets the thread wait for room if bytes are left. The connection ends if the operation returns false.
    private func change(_ operation: (inout State) -> Bool) {
        let isIntact = state.withLock { state in
            guard operation(&state), state.waitingBytes <= waitingBytesMax else { return false }
            let wantsRoom = (state.socket?.unsentBytes ?? 0) > 0
            guard wantsRoom != state.wantsRoom, let number = state.socket?.descriptor.number else { return true }
            state.wantsRoom = wantsRoom
            // The end of the connection reports the error.
            return (try? state.users?.sockets.watch(number, forRoom: wantsRoom)) != nil
        }
        if !isIntact { abort() }
    }

    // MARK: - The channel's thread

    /// Sends the bytes after the earlier bytes, and empties the buffer.
    func send(_ bytes: inout ByteBuffer) {
        defer { bytes.clear() }
        change { state in
            guard !state.inbox.isFenced, !state.isClosed else { return true }
            if state.delayed.readableBytes > 0 {
                state.delayed.writeBuffer(&bytes)
                sendDelayedBytes(&state)
            } else {
                write(&bytes, &state)
            }
            return true
        }
    }

    /// Does the same, but lets the bytes wait for later bytes.
    ///
    /// Another thread keeps the time. If the channel's thread did, a long update would delay the bytes, and this node would seem slow.
    func sendSoon(_ bytes: inout ByteBuffer) {
        defer { bytes.clear() }
        let needsTimer = state.withLock { state in
            guard !state.inbox.isFenced, !state.isClosed else { return false }
            state.delayed.writeBuffer(&bytes)
            return !exchange(&state.hasDelayTimer, with: true)
        }
        guard needsTimer else { return }
        MultiThreadedEventLoopGroup.singleton.any().scheduleTask(in: Self.delayMax) { self.endDelay() }
    }

    private func endDelay() {
        change { state in
            state.hasDelayTimer = false
            sendDelayedBytes(&state)
            return true
        }
    }

    private func sendDelayedBytes(_ state: inout State) {
        guard state.delayed.readableBytes > 0 else { return }
        var bytes = exchange(&state.delayed, with: ByteBuffer())
        write(&bytes, &state)
        bytes.clear()
        state.delayed = bytes
    }

    private func write(_ bytes: inout ByteBuffer, _ state: inout State) {
        if state.early == nil { state.socket?.send(&bytes) } else { state.early?.writeBuffer(&bytes) }
    }

    /// Stores the frames that have arrived, and sends the bytes that have waited for room.
    private func serve() {
        change { state in
            for _ in 0..<Self.readsPerTurn {
                var bytes = exchange(&state.received, with: ByteBuffer())
                defer { state.received = bytes }
                guard let arrival = state.socket?.read(into: &bytes, upTo: TCPFrame.readMax) else { break }
                if bytes.readableBytes > 0 { sendEarlyBytes(&state) }
                guard state.inbox.store(&bytes), arrival != .end else { return false }
                if arrival == .all { break }
            }
            state.socket?.flush()
            return true
        }
    }

    private func sendEarlyBytes(_ state: inout State) {
        if var early = state.early.take(), early.readableBytes > 0 { state.socket?.send(&early) }
    }

    /// Fences the connection: after this returns, nothing more arrives, and nothing leaves that was not flushed before.
    func fence() { state.withLock { $0.inbox.isFenced = true } }

    // MARK: - The end

    /// Ends the connection. Flushed data is still sent, and the peer's data received, if that happens soon.
    func close() {
        guard state.withLock({ !exchange(&$0.isClosed, with: true) }) else { return }
        endDelay()
        finish(by: .now() + DirectSocket.lastWordsMax)
    }

    /// Sends the last bytes, and waits for the peer to close. Closing first would drop data that the peer has not read yet.
    private func finish(by deadline: NIODeadline) {
        serve()
        let users: Users? = state.withLock { state in
            if state.waitingBytes == 0 { state.socket?.closeOutput() }
            return state.users
        }
        guard let users else { return }
        users.waker.wake()
        guard .now() < deadline else { return abort() }
        MultiThreadedEventLoopGroup.singleton.any().scheduleTask(in: DirectSocket.closingPause) {
            self.finish(by: deadline)
        }
    }

    /// Ends the connection at once.
    func abort() {
        let users: Users? = state.withLock { state in
            if let number = state.socket?.descriptor.number { state.users?.sockets.remove(number) }
            state.isClosed = true
            state.socket = nil
            state.early = nil
            state.received = ByteBuffer()
            return state.users.take()
        }
        users?.waker.wake()
        users?.onEnd()
    }

    func withSocket(_ call: (Int32) -> Int32) -> Bool {
        state.withLock { state in
            guard let number = state.socket?.descriptor.number else { return false }
            return call(number) == 0
        }
    }
}
