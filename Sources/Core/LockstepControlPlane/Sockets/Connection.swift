import CLockstep
import DequeModule
import Glibc

/// One end of a connection: its handshake, its outbox, and the parts of long messages. It never blocks, and belongs to
/// one thread.
package final class Connection<Message: ControlMessage> {
    /// The result of an attempt to receive.
    package enum Arrival {
        case nothing
        /// The called end has proved the key, so the caller may introduce itself.
        case proven
        /// A message of a peer that has proved the key, or a rejection.
        case message(Message, Descriptor?)
        /// The peer has gone, or has sent an invalid message.
        case end(ControlError?)
    }

    /// An encoded message, with its header.
    private struct Queued {
        let bytes: [UInt8]
        let lane: UInt64
    }

    /// The largest buffer that is kept. An idle connection must take little memory.
    private static var keptBytesMax: Int { 1024 }

    /// Nil once the connection is closed.
    package private(set) var socket: (any ControlSocket)?
    package private(set) var handshake: Handshake
    /// The peer's process ID; 0 on another host.
    let process: Int32
    /// The number of the connection in its ``SocketSet``, which never uses one twice.
    package var number: UInt64 = 0
    package let openedAt = lockstep_monotonic_ns()
    package private(set) var heardAt = lockstep_monotonic_ns()

    /// The messages that wait until the peer has room.
    private var outbox: Deque<(bytes: [UInt8], descriptor: Descriptor?)> = []
    /// The long messages, and the short ones that must not pass them. A part is sent whenever `outbox` is empty.
    private var queued = PartQueue<Queued>(partBytesMax: ControlLimit.payloadBytesMax)
    package private(set) var waitingBytes = 0
    /// The size of the largest message that is accepted.
    package var bytesMax = Message.bytesMax
    /// The most bytes that may wait for the peer.
    package var waitingBytesMax = Message.waitingBytesMax
    /// The time of the next attempt to send while the kernel has too many descriptors in flight; else `.max`.
    private(set) var retryAt = Int64.max
    /// The errno that has broken the connection.
    private(set) var sendError: Int32?
    /// The received parts of a long message, behind one header.
    private var parts: [UInt8] = []
    /// The memory of the last message, which the next message uses again.
    private var buffer: [UInt8] = [] { didSet { if buffer.capacity > Self.keptBytesMax { buffer = [] } } }

    /// Begins a connection: a caller sends its greeting.
    package init(_ socket: any ControlSocket, _ handshake: Handshake) {
        self.socket = socket
        self.handshake = handshake
        // The process is 0 if the kernel does not name it. The peer's user and key are checked separately.
        process = (try? socket.peer().process) ?? 0
        if handshake.role == .caller { _ = send(.handshake(handshake.greeting)) }
    }

    var polled: pollfd { socket?.polled(forRoom: !outbox.isEmpty && retryAt == .max) ?? pollfd(reading: -1) }

    package func close() {
        socket = nil
        outbox = []
        queued.removeAll()
    }
}

// MARK: - Sending

extension Connection {
    /// Sends a message after the queued messages of its lane. Returns false if the connection is broken, or too many bytes wait.
    package func send(_ message: Message, with descriptor: Descriptor? = nil) -> Bool {
        guard socket != nil else { return false }
        var bytes = exchange(&buffer, with: [])
        message.encode(into: &bytes)
        buffer = bytes
        let isPlain = descriptor == nil && bytes.count <= ControlLimit.messageBytesMax
        // A message that cannot leave at once meets its error again in the outbox.
        if isPlain, waitingBytes == 0, socket?.send(bytes, numbers: []) == 0 { return true }
        let lane = message.lane
        waitingBytes += bytes.count
        if bytes.count > ControlLimit.messageBytesMax {
            // Each part gets a header of its own, which counts from the time at which the part is cut.
            queued.append(Queued(bytes: bytes, lane: lane), cutting: ControlHeader.size..<bytes.count)
            waitingBytes -= ControlHeader.size
        } else if queued.contains(where: { $0.lane == lane }) {
            queued.append(whole: Queued(bytes: bytes, lane: lane))
        } else {
            outbox.append((bytes, descriptor))
        }
        return flush() && waitingBytes <= waitingBytesMax
    }

    /// Returns the first message of the outbox. If that is empty, the next part of a queued message moves there.
    private func nextToSend() -> (bytes: [UInt8], descriptor: Descriptor?)? {
        guard outbox.isEmpty, let part = queued.popPart() else { return outbox.first }
        if part.range.isEmpty {
            outbox.append((part.message.bytes, nil))
        } else {
            let header = part.isLast ? ControlHeader.closing : ControlHeader.continued
            outbox.append((header + part.message.bytes[part.range], nil))
            waitingBytes += ControlHeader.size
        }
        return outbox.first
    }

    /// Sends waiting messages, as far as there is room. Returns false if the connection is broken.
    func flush() -> Bool {
        retryAt = .max
        while waitingBytes > 0, let (bytes, descriptor) = nextToSend(), let socket {
            switch -socket.send(bytes, numbers: descriptor.map { [$0.number] } ?? []) {
            case 0:
                outbox.removeFirst()
                waitingBytes -= bytes.count
            case EAGAIN:
                return true
            case ETOOMANYREFS:
                retryAt = lockstep_monotonic_ns() + ControlLimit.retryNanoseconds
                return true
            case let error:
                sendError = error
                return false
            }
        }
        return true
    }
}

// MARK: - Receiving

extension Connection {
    /// Returns the peer's next message. The steps of the handshake are answered here.
    package func receive() -> Arrival {
        while true {
            switch socket?.receive(reusing: &buffer) {
            case .nothing: return .nothing
            case .closed, nil: return .end(nil)
            case .tooLong: return .end(.malformed("it is too long"))
            case .message(let bytes, let descriptors):
                do {
                    if let arrival = try decode(bytes, descriptors) { return arrival }
                } catch {
                    return .end(error)
                }
            }
        }
    }

    private func decode(_ part: [UInt8], _ descriptors: [Descriptor]) throws(ControlError) -> Arrival? {
        guard descriptors.count <= 1 else { throw .malformed("it came with \(descriptors.count) descriptors") }
        heardAt = lockstep_monotonic_ns()
        guard let bytes = try join(part) else { return nil }
        let message = try Message(decoding: bytes)
        if let step = message.handshakeStep { return try answer(step) }
        guard handshake.isProven || message.isRejection else { throw .outOfTurn }
        return .message(message, descriptors.first)
    }

    private func answer(_ step: HandshakeMessage) throws(ControlError) -> Arrival? {
        do {
            if let reply = try handshake.take(step) { _ = send(.handshake(reply)) }
        } catch {
            if error == .otherKey, handshake.role == .caller { _ = send(.handshake(.disagreement)) }
            throw error
        }
        guard handshake.role == .called else { return .proven }
        guard handshake.isProven, socket?.recognize() == false else { return nil }
        _ = send(
            .reject(
                .tooMany, sentence: "A member has no descriptors for further clients. Raise its limit of open files."))
        return .end(nil)
    }

    /// Returns the message that a part completes; nil if more parts follow.
    private func join(_ part: [UInt8]) throws(ControlError) -> [UInt8]? {
        // Only full parts of a proven peer are kept, so that neither memory nor the thread can be held cheaply.
        let isFull = part.count == ControlHeader.size + ControlLimit.payloadBytesMax
        let continues = isFull && handshake.isProven && part.starts(with: ControlHeader.continued)
        guard continues || !parts.isEmpty && part.starts(with: ControlHeader.closing) else { return part }
        if parts.isEmpty { parts = ControlHeader.last }
        parts += part.dropFirst(ControlHeader.size)
        guard parts.count <= bytesMax else { throw .malformed("its parts are too long together") }
        return continues ? nil : exchange(&parts, with: [])
    }
}
