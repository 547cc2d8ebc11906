import Lockstep

/// The plain connection between the first two members. The other members only call ``startTogether(_:)``.
extension BenchmarkWords {
    /// Begins a part, and returns this member's end of a new connection.
    ///
    /// - Parameter host: The host of the first member; nil if all members run on this host.
    func startConnected(_ part: UInt64, at host: String?) throws -> PlainSocket {
        let host = host ?? "127.0.0.1"
        guard memory.rank == 0 else {
            startTogether(part)
            let port = Int(truncatingIfNeeded: get(.streamPort, of: 0))
            return try PlainSocket.connected(to: NodeAddress(host, port: port))
        }
        let listener = try PlainSocket.listening(at: host)
        set(.streamPort, UInt64(try listener.port()))
        startTogether(part)
        return try listener.accepted()
    }
}
