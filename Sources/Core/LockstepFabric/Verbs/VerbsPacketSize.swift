/// The size of a full packet between two nodes.
package struct VerbsPacketSize: Sendable, Equatable {
    /// The largest size that fits an Ethernet frame of 1500 bytes.
    private static let standardEthernetBytes: UInt32 = 1024
    /// The least size that verbs know.
    private static let bytesMin: UInt32 = 256

    /// The bytes in a full packet.
    package let bytes: UInt32
    /// The bytes that both ports would allow.
    package let portBytes: UInt32

    /// True if the network carries less than both ports.
    package var isReduced: Bool { bytes < portBytes }

    /// Returns the size to try after packets of this size were lost. Throws if there is no smaller size.
    package func nextSmaller() throws(FabricError) -> UInt32 {
        guard bytes > Self.bytesMin else {
            throw FabricError(
                """
                Short writes over RDMA reach the peer, but packets of \(bytes) bytes do not. Check the MTU and the error \
                counters of the switches between the hosts.
                """)
        }
        // Each attempt may take a second, and a switch without jumbo frames is the usual cause.
        return min(bytes / 2, Self.standardEthernetBytes)
    }
}
