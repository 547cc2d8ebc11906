import LockstepConsole
import LockstepFleet

/// etcd, whose updates are `Put` calls of gRPC, each on its own stream of HTTP/2 (RFC 9113).
struct EtcdPeer: PeerSystem {
    static let name = "etcd"
    static let installation = (package: "etcd-server", file: "/usr/bin/etcd")

    var output = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
    private(set) var answered = 0
    /// The number of response messages. A call that fails ends without one.
    private var responses = 0
    /// The bytes that flow control still lets this side send.
    private var credit = 65_535

    private enum Frame: UInt8 {
        case data = 0, headers = 1, reset = 3, settings = 4, ping = 6, goAway = 7, windowUpdate = 8
    }

    private static let (endStream, acknowledgment, endHeaders): (UInt8, UInt8, UInt8) = (1, 1, 4)
    private static let headers: KeyValuePairs = [
        ":method": "POST", ":scheme": "http", ":path": "/etcdserverpb.KV/Put", ":authority": "etcd",
        "content-type": "application/grpc", "te": "trailers",
    ]
    /// The first call puts the headers into the server's table, which begins at index 62 (RFC 7541). Later calls refer to that.
    private static let firstHeaders: [UInt8] = headers.flatMap { [0x40] + counted($0.utf8) + counted($1.utf8) }
    private static let laterHeaders = headers.indices.reversed().map { 0x80 | UInt8(62 + $0) }

    static func command(for server: PeerServer, among all: [PeerServer]) -> [String] {
        let inner = { (server: PeerServer) in "http://\(server.host):\(server.port + 1)" }
        let outer = "http://\(server.host):\(server.port)"
        return [installation.file]
            + MemberArguments.words([
                "name": "\(server.number)", "data-dir": "\(server.directory)/data", "logger": "zap",
                "log-level": "error",
                "initial-cluster": all.map { "\($0.number)=\(inner($0))" }.joined(separator: ","),
                "listen-client-urls": outer, "advertise-client-urls": outer,
                "listen-peer-urls": inner(server), "initial-advertise-peer-urls": inner(server),
            ])
    }

    init() {
        send(.settings, [])
        // Room for 2 GB of responses.
        send(.windowUpdate, [0x7F, 0, 0, 0])
    }

    mutating func sendUpdate(_ number: Int) -> Bool {
        // The key and the value are fields 1 and 2 of a protocol buffer.
        let key: [UInt8] = [0x0A] + Self.counted("\(number % 1000)".utf8)
        let message: [UInt8] = [0, 0, 0, 0] + Self.counted(key + [0x12] + Self.counted(DurableStep.payload))
        guard message.count <= credit else { return false }
        credit -= message.count
        let stream = 2 * number + 1
        send(.headers, number == 0 ? Self.firstHeaders : Self.laterHeaders, flags: Self.endHeaders, on: stream)
        send(.data, message, flags: Self.endStream, on: stream)
        return true
    }

    mutating func receiveFrame(_ input: ArraySlice<UInt8>) throws -> Int? {
        let size = 9 + input.bigEndian(at: 0, bytes: 3)
        guard input.count >= size else { return nil }
        let flags = input[input.startIndex + 4]
        let body = input.prefix(size).dropFirst(9)
        switch Frame(rawValue: input[input.startIndex + 3]) {
        case .data: responses += 1
        case .headers where flags & Self.endStream != 0:
            guard answered < responses else { throw ProgramFailure("A server has refused an update.") }
            answered += 1
        case .settings where flags != Self.acknowledgment: send(.settings, [], flags: Self.acknowledgment)
        case .ping where flags != Self.acknowledgment: send(.ping, Array(body), flags: Self.acknowledgment)
        case .windowUpdate where input.bigEndian(at: 5) == 0: credit += body.bigEndian(at: 0)
        case .reset where body.bigEndian(at: 0) != 0, .goAway: throw ProgramFailure("A server has ended a call.")
        default: break
        }
        return size
    }

    private mutating func send(_ frame: Frame, _ body: [UInt8], flags: UInt8 = 0, on stream: Int = 0) {
        output.append(bigEndian: body.count, bytes: 3)
        output += [frame.rawValue, flags]
        output.append(bigEndian: stream)
        output += body
    }

    /// Returns the bytes, which must be fewer than 127, prefixed with their count.
    private static func counted(_ bytes: some Collection<UInt8>) -> [UInt8] { [UInt8(bytes.count)] + bytes }
}
