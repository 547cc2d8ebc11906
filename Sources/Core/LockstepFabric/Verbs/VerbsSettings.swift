/// The settings of a port and its queue pairs.
package struct VerbsSettings: Sendable, Equatable {
    /// The limit of bytes that a request carries inline, which saves the device a read. A small update fits with its counters.
    package var inlineBytes = 256
    /// The limit of writes in flight to one peer.
    package var queueDepth = 512
    /// The most bytes that wait for a peer that does not read, on each connection. A peer that is further behind is given up.
    package var backlogBytesMax = 256 << 20
    /// The locked memory that the buffers of large messages leave for the rings of present and new peers; nil if the device locks nothing.
    package var ringReserveBytes: Int?
    /// The time that the device waits for a peer's answer before it sends again: 4.096 µs times 2 to the power of this.
    /// An adapter may wait longer, so no thread may depend on this time.
    package var timeout: UInt8 = 12
    /// The number of retransmissions. 7 would be for ever on some devices.
    package var retries: UInt8 = 5
    /// The index of the address to use; nil for the best address.
    package var gidIndex: Int?
    /// The key of the InfiniBand partition to use; nil for the best partition.
    package var partitionKey: UInt16?
    /// The traffic class of packets; nil for that of the route.
    package var trafficClass: UInt8?
    /// The service level of packets; nil for that of the route.
    package var serviceLevel: UInt8?

    package init() {}

    /// Settings with which the device waits at least `time` before it gives up on a peer, so that a shorter outage
    /// breaks no connection.
    package init(givingUpAfter time: Duration) {
        let (seconds, attoseconds) = time.components
        let wanted = Double(seconds) * 1e9 + Double(attoseconds) / 1e9
        // Devices accept values up to 31.
        while timeout < 24, 4096 * Double(1 << Int(timeout)) * Double(retries + 1) < wanted { timeout += 1 }
    }
}
