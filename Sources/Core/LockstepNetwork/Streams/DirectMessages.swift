import DequeModule
import Glibc
import LockstepControlPlane
import NIOCore
import NIOPosix
import Synchronization

/// The messages of a connection whose socket the polling thread reads and writes itself. It is not thread-safe.
final class DirectMessages {
    /// The size of a read while messages are short. An idle connection must take little memory.
    private static let usualReadBytes = 2 << 10

    private let socket: DirectSocket
    private let decoder = FrameDecoder(bytesMax: ControlLimit.messageBytesMax, endianness: .little, oversized: .fail)
    private var received = ByteBuffer()
    /// The first part of a message.
    private var incomplete = ByteBuffer()
    private var lastArrival = DirectSocket.Arrival.all
    /// The messages that leave together with the next ``flush()``.
    private var gathered = ByteBuffer()
    /// True if a message has left since the last ``flush()``. More are likely to follow, and each write costs as much as many messages.
    private var isGathering = false

    init(_ socket: DirectSocket) { self.socket = socket }

    var unsentBytes: Int { gathered.readableBytes + socket.unsentBytes }

    /// The entry to poll. The socket is also polled for room while bytes wait.
    var polled: pollfd {
        pollfd(fd: socket.descriptor.number, events: Int16(POLLIN | (unsentBytes > 0 ? POLLOUT : 0)), revents: 0)
    }

    func send(_ message: [UInt8]) {
        gathered.writeMessage(message)
        if !exchange(&isGathering, with: true) { sendGathered() }
    }

    /// Writes as many of the waiting bytes as fit.
    func flush() {
        isGathering = false
        socket.flush()
        if gathered.readableBytes > 0 { sendGathered() }
    }

    private func sendGathered() {
        socket.send(&gathered)
        if gathered.capacity > Self.usualReadBytes { gathered = ByteBuffer() }
    }

    /// Reads once, and appends the messages that are complete. Returns the end of the connection; nil while it continues.
    func receive(into messages: inout Deque<[UInt8]>) -> ControlArrival? {
        let isBusy = lastArrival == .part
        lastArrival = socket.read(into: &received, upTo: isBusy ? TCPFrame.readMax : Self.usualReadBytes)
        if received.readableBytes > 0 { incomplete.writeBuffer(&received) }
        if lastArrival != .part, received.capacity > Self.usualReadBytes { received = ByteBuffer() }
        do {
            while let message = try decoder.decode(buffer: &incomplete) {
                guard !message.isEmpty else { return .tooLong }
                messages.append(message)
            }
        } catch {
            return .tooLong
        }
        if incomplete.readerIndex > 0 { incomplete.discardReadBytes() }
        return lastArrival == .end ? .closed : nil
    }

    /// Ends the connection without waiting for the unsent bytes.
    func abort() { shutdown(socket.descriptor.number, Int32(SHUT_RDWR)) }

    /// Sends the last messages in the background, and closes the socket when the peer has closed its end, or at a deadline.
    /// Closing first would drop the bytes that the peer has not read yet.
    static func finish(_ messages: sending DirectMessages, by deadline: NIODeadline) {
        messages.flush()
        if messages.unsentBytes == 0 { messages.socket.closeOutput() }
        let arrival = messages.socket.read(into: &messages.received, upTo: usualReadBytes)
        guard arrival != .end, .now() < deadline else { return }
        let waiting = Mutex<DirectMessages?>(messages)
        MultiThreadedEventLoopGroup.singleton.any().scheduleTask(in: DirectSocket.closingPause) {
            if let messages = waiting.withLock({ $0.take() }) { finish(messages, by: deadline) }
        }
    }
}

extension ByteBuffer {
    /// Appends a message after its length, and returns the number of bytes.
    @discardableResult
    mutating func writeMessage(_ message: [UInt8]) -> Int {
        writeInteger(UInt32(message.count), endianness: .little) + writeBytes(message)
    }
}
