import Glibc
import Lockstep
import LockstepConsole
import LockstepProcessCluster

/// A plain, blocking TCP socket: the baseline for the fabric.
struct PlainSocket: ~Copyable {
    let descriptor: Int32

    private init(_ descriptor: Int32) { self.descriptor = descriptor }

    deinit { close(descriptor) }

    /// Listens at an address of this host, at a port that the system chooses.
    static func listening(at host: String = "127.0.0.1") throws -> PlainSocket {
        let place = NodeAddress(host, port: 0)
        let address = try SocketAddress(place)
        let socket = try PlainSocket.make(address, at: place)
        try check(address.withPointer { bind(socket.descriptor, $0, $1) }, "bind", at: place)
        try check(listen(socket.descriptor, 1), "listen", at: place)
        return socket
    }

    /// Returns a socket connected to an address.
    static func connected(to place: NodeAddress) throws -> PlainSocket {
        let address = try SocketAddress(place)
        let socket = try PlainSocket.make(address, at: place)
        try check(address.withPointer { connect(socket.descriptor, $0, $1) }, "connect", at: place)
        return socket
    }

    private static func make(_ address: SocketAddress, at place: NodeAddress) throws -> PlainSocket {
        PlainSocket(try check(socket(address.family, Int32(SOCK_STREAM.rawValue), 0), "socket", at: place))
    }

    /// Returns the socket's local port.
    func port() throws -> UInt16 {
        guard let port = SocketAddress(ofSocket: descriptor)?.numeric?.port else {
            throw ProgramFailure("A socket of this host has no port.")
        }
        return UInt16(port)
    }

    /// Waits for a connection, and accepts it.
    func accepted() throws -> PlainSocket {
        PlainSocket(try Self.check(accept(descriptor, nil, nil), "accept"))
    }

    /// Sends all the bytes.
    func send(_ bytes: UnsafeRawBufferPointer) throws {
        var rest = bytes
        while !rest.isEmpty {
            let count = Glibc.send(descriptor, rest.baseAddress, rest.count, Int32(MSG_NOSIGNAL))
            rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(try Self.check(count, "send")))
        }
    }

    /// Ends the sending side, and waits until the peer has closed.
    func finish() throws {
        try Self.check(shutdown(descriptor, Int32(SHUT_WR)), "shutdown")
        var byte: UInt8 = 0
        while try Self.check(recv(descriptor, &byte, 1, 0), "recv") > 0 {}
    }

    /// Waits until `bytes` is full or the stream ends, and returns the number of bytes received.
    func receive(into bytes: UnsafeMutableRawBufferPointer) throws -> Int {
        try Self.check(recv(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_WAITALL)), "recv")
    }

    @discardableResult
    private static func check<Result: SignedInteger>(
        _ result: Result, _ call: String, at place: NodeAddress? = nil
    ) throws -> Result {
        guard result < 0 else { return result }
        let reason = "\(call): \(String(cString: strerror(errno)))"
        guard let place else {
            throw ProgramFailure("A plain connection between two members failed: \(reason). Is the other still there?")
        }
        throw ProgramFailure(
            """
            A plain connection at \(place.host), which the fabric is compared with, failed: \(reason). Let the hosts \
            reach each other at all ports for as long as is measured.
            """
        )
    }
}
