/// The settings of queue pairs.
package struct VerbsSettings: Sendable, Equatable {
    /// The limit of bytes that a request carries inline. Writes above this limit, or the device's, are copied to a slot
    /// of registered memory.
    package var inlineBytes = 128
    /// The limit of writes in flight to one peer.
    package var queueDepth = 512
    /// The time that the device waits for a peer's answer before it sends again: 4.096 µs times 2 to the power of this.
    package var timeout: UInt8 = 12
    /// The number of retransmissions. With the timeout of 17 ms, a dead peer is known after a few tenths of a second. 7
    /// would be for ever on some devices.
    package var retries: UInt8 = 5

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
