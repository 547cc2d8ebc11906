import LockstepFabric

/// An event that a mesh reports to its node.
package enum MeshEvent: Sendable {
    /// A node is connected, whichever side called; with its memory, and the reason for the choice of fabric.
    case connected(MeshNode, any PeerMemory, because: String)
    /// A connected node has sent a message; messages of one node come in the order in which it sent them.
    case message(from: UInt64, kind: UInt16, [UInt8], Descriptor?)
    /// A connection has ended, and this node did not ask for that.
    case disconnected(UInt64, GoneReason)
    /// There is no connection to a node that was to be connected, or that asked for it.
    case failed(MeshNode, MeshFailure)
}

/// The reason why a connection ended.
package enum GoneReason: Sendable {
    /// The other side said goodbye.
    case left
    /// The connection ended without notice: the process died, or one side did not read the other's messages.
    case died
}

/// The reason why two nodes are not connected.
package enum MeshFailure: Error {
    /// The node does not answer: it is gone, or stopped.
    case unreachable
    /// The other side refuses the connection, and says why.
    case refused(String)
    /// The other's memory cannot be mapped here.
    case unmappable(any Error)
}
