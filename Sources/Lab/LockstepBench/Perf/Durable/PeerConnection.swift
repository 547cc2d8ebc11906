import Glibc
import Lockstep
import LockstepConsole
import LockstepFleet

/// A connection to one server of a peer, with many updates on their way.
final class PeerConnection {
    private let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    private var peer: any PeerSystem
    private var input: [UInt8] = []
    private var buffer = [UInt8](repeating: 0, count: 1 << 16)
    private var (wanted, sent) = (0, 0)

    init(_ peer: any PeerSystem.Type, to server: PeerServer) throws {
        self.peer = peer.init()
        var isOn: Int32 = 1
        setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
        let address = try SocketAddress(NodeAddress(server.host, port: server.port))
        _ = try Self.check(Int(address.withPointer { connect(descriptor, $0, $1) }))
    }

    deinit { close(descriptor) }

    /// Keeps `window` updates on their way on each connection for a time, and returns their number when all are answered.
    /// With the defaults, each connection makes one update.
    @discardableResult
    static func update(on connections: [PeerConnection], window: Int = 1, seconds: Double = 0) throws -> Int {
        let start = Stopwatch()
        let before = connections.reduce(0) { $0 + $1.sent }
        for connection in connections { connection.wanted += window }
        while connections.contains(where: { $0.peer.answered < $0.wanted }) {
            if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
            guard .seconds(start.seconds - seconds) < PerfLimits.answer else {
                throw ProgramFailure("A server did not answer within \(PerfLimits.answer).")
            }
            var watched = try connections.map { try $0.send() }
            poll(&watched, nfds_t(watched.count), 100)
            for (connection, event) in zip(connections, watched) where event.revents != 0 {
                try connection.receive()
                if start.seconds < seconds { connection.wanted = connection.peer.answered + window }
            }
        }
        return connections.reduce(0) { $0 + $1.sent } - before
    }

    /// Sends as much as the socket takes, and returns the events to wait for.
    private func send() throws -> pollfd {
        while sent < wanted, peer.sendUpdate(sent) { sent += 1 }
        if !peer.output.isEmpty {
            let count = Glibc.send(descriptor, peer.output, peer.output.count, Int32(MSG_NOSIGNAL | MSG_DONTWAIT))
            peer.output.removeFirst(try Self.check(count))
        }
        return pollfd(fd: descriptor, events: Int16(peer.output.isEmpty ? POLLIN : POLLIN | POLLOUT), revents: 0)
    }

    private func receive() throws {
        let count = recv(descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT))
        guard count != 0 else { throw ProgramFailure("A server has closed its connection.") }
        input += buffer.prefix(try Self.check(count))
        var offset = 0
        while let size = try peer.receiveFrame(input[offset...]) { offset += size }
        input.removeFirst(offset)
    }

    /// Returns the result of a system call; 0 if the call would have blocked.
    private static func check(_ result: Int) throws -> Int {
        if result >= 0 || errno == EAGAIN { return max(0, result) }
        throw ProgramFailure("The connection to a server failed: \(String(cString: strerror(errno))).")
    }
}
