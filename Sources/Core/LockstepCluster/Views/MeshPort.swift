/// The part of a mesh that a node's groups use.
package protocol MeshPort: Sendable {
    /// This node.
    var own: MeshNode { get }

    func connect(to node: MeshNode)

    /// Sends a message to a node. Without a connection to it, nothing happens.
    func send(_ kind: UInt16, _ bytes: [UInt8], with descriptor: Descriptor?, to node: UInt64)

    /// Sends a part of a large transfer. Such parts stay in order, and other messages may overtake them.
    func sendPaced(_ kind: UInt16, _ bytes: [UInt8], to node: UInt64)
}

extension MeshPort {
    /// Sends the part at once, as suits a mesh without a real network.
    package func sendPaced(_ kind: UInt16, _ bytes: [UInt8], to node: UInt64) { send(kind, bytes, with: nil, to: node) }
}
