import Glibc
import LockstepFabric
import NIOCore

/// A duplicate descriptor of a connection's socket, for a thread that is not the connection's. It must be released when
/// the connection ends, or it would keep the socket open.
///
/// Handing bytes to the connection's thread wakes that thread, which takes longer than a small write. With TLS, the calling thread
/// also encrypts and decrypts.
final class DirectSocket: Sendable {
    private let number: Int32
    #if TLS
        private let tls: TLSSession?
    #endif
    /// The flags that keep a call from blocking or raising a signal.
    private static let flags = Int32(MSG_DONTWAIT) | Int32(MSG_NOSIGNAL)
    /// `POLLRDHUP`, which Glibc does not export to Swift.
    private static let peerHangup: Int16 = 0x2000

    /// Nil if the connection has no socket, or no descriptors are free.
    init?(of channel: any Channel) {
        // Without a direct socket, the connection goes through its channel.
        let copy = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_DUPFD_CLOEXEC, 0)
        }
        guard let copy, copy >= 0 else { return nil }
        number = copy
        #if TLS
            tls = channel.pipeline.tlsSession
        #endif
    }

    deinit { Glibc.close(number) }

    /// Writes as many bytes as fit. Errors are left for the connection's own thread to detect.
    ///
    /// - Returns: False if the connection's thread must write the rest of the buffer, even if that is empty.
    func write(_ bytes: inout ByteBuffer) -> Bool {
        #if TLS
            if let tls { return tls.send(&bytes, by: writeUnchanged) }
        #endif
        writeUnchanged(&bytes)
        return bytes.readableBytes == 0
    }

    private func writeUnchanged(_ bytes: inout ByteBuffer) {
        bytes.readWithUnsafeReadableBytes {
            max(0, Glibc.send(number, $0.baseAddress, $0.count, Self.flags))
        }
    }

    /// Replaces the buffer's contents with bytes that have arrived, and returns the number taken from the socket.
    func read(_ bytes: inout ByteBuffer, upTo limit: Int) -> Int {
        bytes.clear()
        let count = bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: limit) {
            max(0, recv(number, $0.baseAddress, limit, Self.flags))
        }
        #if TLS
            tls?.decrypt(&bytes)
        #endif
        return count
    }

    /// False once a read has ended the TLS session.
    var isOpen: Bool {
        #if TLS
            tls?.isOpen ?? true
        #else
            true
        #endif
    }

    enum Readiness {
        case empty, readable
        /// The peer has closed its end, or the connection has failed. Bytes may still be readable.
        case hungUp
    }

    var readiness: Readiness {
        var entry = pollfd(fd: number, events: Int16(POLLIN) | Self.peerHangup, revents: 0)
        while poll(&entry, 1, 0) < 0 {
            guard errno == EINTR else { return .hungUp }
        }
        return entry.revents == 0 ? .empty : entry.revents == POLLIN ? .readable : .hungUp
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
