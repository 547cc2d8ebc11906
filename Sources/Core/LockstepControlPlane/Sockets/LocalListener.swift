import CLockstep
import Glibc

/// An address at which connections come in.
package struct LocalListener: ControlListener {
    let descriptor: Descriptor
    /// The end of a pause in accepting, set while this process lacks descriptors or memory for waiting connections.
    package private(set) var restsUntil: Int64?

    init(_ descriptor: Descriptor) { self.descriptor = descriptor }

    /// Listens at an address; returns nil if the address is in use.
    init?(at address: String) throws(RendezvousError) {
        let result = lockstep_listen(address, address.utf8.count)
        if result == -EADDRINUSE { return nil }
        self.init(try Descriptor(result, of: "bind"))
    }

    /// Listens at an address that must be free.
    package init(atFree address: String) throws(RendezvousError) {
        self.init(try Descriptor(lockstep_listen(address, address.utf8.count), of: "listen"))
    }

    /// The entry to poll for incoming connections.
    package var polled: pollfd { pollfd(reading: restsUntil == nil ? descriptor.number : -1) }

    package mutating func endRestIfDue() {
        if let restsUntil, restsUntil <= lockstep_monotonic_ns() { self.restsUntil = nil }
    }

    /// Accepts a bounded number of connections, so that a flood of connections cannot keep others waiting.
    package mutating func acceptAll() -> [IncomingSocket] {
        var sockets: [IncomingSocket] = []
        let acceptedMax = 64
        for _ in 0..<acceptedMax {
            let result = lockstep_accept(descriptor.number)
            if result == -EAGAIN { break }
            if result == -ECONNABORTED || result == -EINTR { continue }
            guard result >= 0 else {
                // No descriptor is free for it: polling would report it again at once, for ever.
                restsUntil = lockstep_monotonic_ns() + ControlLimit.retryNanosecondsMax
                break
            }
            sockets.append(IncomingSocket(socket: LocalSocket(descriptor: Descriptor(owning: result))))
        }
        return sockets
    }
}
