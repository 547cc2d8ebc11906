import Glibc

/// The sockets of this process.
enum OpenSockets {
    /// A member of a process cluster has fewer descriptors than this.
    private static let descriptors: Range<Int32> = 0..<1024

    /// Ends about half of the connections with other hosts and with clients, as a network may at any time.
    static func cutSome() {
        for descriptor in descriptors where isConnection(descriptor) && Bool.random() {
            shutdown(descriptor, Int32(SHUT_RDWR))
        }
    }

    private static func isConnection(_ descriptor: Int32) -> Bool {
        option(SO_DOMAIN, of: descriptor) == AF_INET && option(SO_ACCEPTCONN, of: descriptor) == 0
    }

    /// Returns a socket option; nil if the descriptor is not a socket.
    private static func option(_ name: Int32, of descriptor: Int32) -> Int32? {
        var value: Int32 = 0
        var size = socklen_t(MemoryLayout<Int32>.size)
        return getsockopt(descriptor, SOL_SOCKET, name, &value, &size) == 0 ? value : nil
    }
}
