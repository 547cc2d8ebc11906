/// A system that durable groups are compared with. A value is the client's side of one connection, in the system's native
/// protocol: a client library would take much of the processors from the servers.
protocol PeerSystem {
    static var name: String { get }
    /// Debian's package, and a file that it installs.
    static var installation: (package: String, file: String) { get }

    /// Prepares a server's directory, and returns its command line.
    static func command(for server: PeerServer, among all: [PeerServer]) throws -> [String]

    /// Begins a connection, with its greeting in ``output``.
    init()

    /// The bytes that wait to be sent.
    var output: [UInt8] { get set }
    /// The number of updates that have succeeded.
    var answered: Int { get }

    /// Adds an update to ``output``; false if the server has no room for it. Updates are numbered from 0.
    mutating func sendUpdate(_ number: Int) -> Bool

    /// Reads the first frame of the input, and returns its size; nil if it is incomplete. Throws if an update has failed.
    mutating func receiveFrame(_ input: ArraySlice<UInt8>) throws -> Int?
}

/// One server of a peer.
struct PeerServer {
    let number: Int
    let host: String
    let directory: String

    /// The port for clients. The next two are for other servers.
    var port: Int { 12_000 + 10 * number }
}

extension [UInt8] {
    mutating func append(bigEndian value: Int, bytes: Int = 4) {
        for byte in (0..<bytes).reversed() { append(UInt8(truncatingIfNeeded: value >> (8 * byte))) }
    }
}

extension ArraySlice<UInt8> {
    /// Returns the unsigned number at an offset from the start of the slice.
    func bigEndian(at offset: Int, bytes: Int = 4) -> Int {
        dropFirst(offset).prefix(bytes).reduce(0) { $0 << 8 | Int($1) }
    }
}
