import Glibc
import LockstepControlPlane
import LockstepFabric
import NIOCore

/// A connected socket that SwiftNIO has handed over for good, with its TLS session. It never blocks.
///
/// The thread that uses the socket reads, writes, encrypts and decrypts itself, because waking a second thread takes longer than a
/// small packet does. The socket is not thread-safe.
final class DirectSocket {
    /// The result of an attempt to read.
    enum Arrival {
        /// The socket has no further bytes now.
        case all
        /// More bytes may be waiting.
        case part
        /// The peer has closed its end, or the connection has failed.
        case end
    }

    /// The time allowed for the last bytes to leave when a connection closes.
    static let lastWordsMax = TimeAmount.seconds(1)
    /// The time between two turns of a closing connection, whose own thread may have ended.
    static let closingPause = TimeAmount.milliseconds(5)
    /// The flags that keep a call from blocking or raising a signal.
    private static let flags = Int32(MSG_DONTWAIT) | Int32(MSG_NOSIGNAL)
    /// The largest capacity of an empty buffer that is kept: fresh memory costs more than the copy into it.
    private static let keptBytesMax = 4 << 20

    let descriptor: Descriptor
    #if TLS
        var tls: TLSSession?
    #endif
    /// The bytes for which the socket has had no room, encrypted.
    private var unsent = ByteBuffer()

    init(_ descriptor: Descriptor) { self.descriptor = descriptor }

    /// Takes the socket of a channel, and closes the channel without telling the peer. Call it on the channel's thread, when the
    /// channel has written all its bytes.
    convenience init(taking channel: any Channel) throws {
        let operations = channel.pipeline.syncOperations
        let copy = try operations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) { socket in
            let copy = fcntl(socket, F_DUPFD_CLOEXEC, 0)
            guard copy >= 0 else { throw IOError(errnoCode: errno, reason: "fcntl") }
            return copy
        }
        guard let copy else { throw ChannelError.operationUnsupported }
        self.init(Descriptor(owning: copy))
        #if TLS
            tls = channel.pipeline.tlsSession
            // The handler itself would end the session.
            if tls != nil {
                try operations.context(handlerType: TLSHandler.self).close(promise: nil)
                return
            }
        #endif
        channel.close(promise: nil)
    }

    var unsentBytes: Int { unsent.readableBytes }

    // MARK: - Writing

    /// Writes bytes after the earlier bytes, and empties the buffer. The bytes that find no room wait for ``flush()``.
    func send(_ bytes: inout ByteBuffer) {
        defer { bytes.clear() }
        #if TLS
            if var ciphertext = tls?.take(after: { $0.encrypt(bytes) }).ciphertext { return sendUnchanged(&ciphertext) }
            // A session that has ended encrypts nothing, and the next read reports its end.
            if tls != nil { return }
        #endif
        sendUnchanged(&bytes)
    }

    private func sendUnchanged(_ bytes: inout ByteBuffer) {
        guard unsent.readableBytes == 0 else {
            if unsent.readerIndex > unsent.readableBytes { unsent.discardReadBytes() }
            unsent.writeBuffer(&bytes)
            return
        }
        Self.write(&bytes, to: descriptor)
        if bytes.readableBytes > 0 { swap(&bytes, &unsent) }
    }

    /// Writes as many of the waiting bytes as fit.
    func flush() {
        guard unsent.readableBytes > 0 else { return }
        Self.write(&unsent, to: descriptor)
        if unsent.readableBytes == 0, unsent.capacity > Self.keptBytesMax { unsent = ByteBuffer() }
    }

    /// An error counts as a lack of room, so no byte is ever skipped. The next read reports a connection that has failed.
    private static func write(_ bytes: inout ByteBuffer, to socket: Descriptor) {
        bytes.readWithUnsafeReadableBytes { max(0, Glibc.send(socket.number, $0.baseAddress, $0.count, flags)) }
    }

    /// Tells the peer that no more bytes follow.
    func closeOutput() { shutdown(descriptor.number, Int32(SHUT_WR)) }

    // MARK: - Reading

    /// Replaces the contents of a buffer with the plaintext of up to `limit` bytes that have arrived.
    func read(into bytes: inout ByteBuffer, upTo limit: Int) -> Arrival {
        bytes.clear()
        var arrival = Arrival.all
        bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: limit) { room in
            let count = recv(descriptor.number, room.baseAddress, limit, Self.flags)
            if count == 0 || count < 0 && errno != EAGAIN && errno != EINTR { arrival = .end }
            if count == limit { arrival = .part }
            return max(0, count)
        }
        #if TLS
            if let tls, bytes.readableBytes > 0 {
                var output = tls.take { $0.decrypt(bytes) }
                bytes.clear()
                if var plaintext = output.plaintext.take() { bytes.writeBuffer(&plaintext) }
                if var answer = output.ciphertext.take() { sendUnchanged(&answer) }
                if !tls.isOpen { return .end }
            }
        #endif
        return arrival
    }
}

extension Channel {
    /// Keeps the socket from child processes, which SwiftNIO does not. A child would hold the node's port, and hide the end of its
    /// connections from their peers. Call it on the channel's thread.
    func closeOnExec() throws {
        _ = try pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_SETFD, FD_CLOEXEC)
        }
    }
}
