/// The secret that the nodes and clients of a cluster share. The handshake proves that both ends of a connection know it.
package struct SecretKey: Sendable, Hashable {
    package let bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }
}
