import Glibc
import NIOCore

/// Writes to a connection without TLS past its pipeline, which would copy each reply and allocate a promise for it.
package struct PlainSocket: Sendable {
    private let channel: any Channel
    private let descriptor: Int32

    /// Returns nil if the port encrypts. Call it on the channel's thread.
    package init?(_ channel: any Channel, of port: PortConfiguration) {
        // A channel without a socket is written through its pipeline.
        let descriptor = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: NIOBSDSocket.Handle.self
        ) { $0 }
        guard port.tls == nil, let descriptor else { return nil }
        self.channel = channel
        self.descriptor = descriptor
    }

    /// Writes as many bytes as fit, and returns their number. The pipeline must have no unsent bytes, and gets the rest with any error.
    package func write(_ bytes: [UInt8]) -> Int {
        // A closed channel has given up its descriptor, and only the channel's own thread can rule that out.
        guard channel.eventLoop.inEventLoop, channel.isActive else { return 0 }
        return max(0, Glibc.send(descriptor, bytes, bytes.count, Int32(MSG_DONTWAIT | MSG_NOSIGNAL)))
    }
}
