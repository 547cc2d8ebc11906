import CLockstep
import LockstepFabric

/// One connection of a mesh, and the state of the node at its other end.
final class MeshConnection: SocketLink {
    let connection: Connection<MeshMessage>
    /// The node that this node has called; nil for an incoming connection and for a branch.
    let called: MeshNode?
    let branch: MeshBranch?
    /// The time by which the connection must be whole, or the branch be handed to the fabric.
    var silentUntil: Int64
    /// The peer, once both nodes have introduced themselves.
    var node: MeshNode?
    /// The node's memory, if it is on another host, and the channels that are connected with it.
    var memory: (any RemoteMemory)?
    var channels: Set<FabricChannel> = []
    /// The progress of the agreement on RDMA, and the memory that becomes ``memory`` if the agreement succeeds.
    var rdma = RDMAStep.notBegun
    var offered: VerbsMemory?
    /// Carries the posts from this node's ``MeshMessage/whole`` on, if the nodes use RDMA.
    var messages: VerbsMessages?
    /// The next attempt to replace TCP by RDMA; nil unless this node has called, and RDMA has failed.
    var rdmaRetry: RDMARetry?
    /// The reason for the choice of fabric.
    var reason = ""
    /// True once the node's memory is connected on all channels.
    var isWhole = false
    var pacer = Pacer()
    var ending = GoneReason.died

    init(_ socket: any ControlSocket, called: MeshNode? = nil, branch: MeshBranch? = nil, _ plan: MeshPlan) {
        self.called = called
        self.branch = branch
        silentUntil = lockstep_monotonic_ns() + plan.silenceNanoseconds
        let callee = called ?? branch?.trunk?.called
        let id = (callee ?? plan.own).id
        let address = socket.isOnOneHost ? plan.place(of: id) : plan.placeAbroad(of: id, for: branch?.channel)
        connection = Connection(socket, Handshake(as: callee == nil ? .called : .caller, at: address, key: plan.key))
    }

    /// The node at the other end; known from the start if it was called.
    var id: UInt64? { (node ?? called)?.id }

    /// True if both probes have arrived, so that only the other node's ``MeshMessage/whole`` is missing.
    var awaitsSwitchToRDMA: Bool { if case .awaitingWhole = rdma { true } else { false } }

    /// True if the node's memory was connected, and is out of reach now. A node that switches to RDMA may close TCP before its word arrives.
    var isBroken: Bool { isWhole && memory?.isOpen == false && !awaitsSwitchToRDMA }

    var expiry: Int64 { isWhole && !awaitsSwitchToRDMA ? .max : silentUntil }
}

/// The purpose of a connection to another host that is about to become a channel of the fabric.
///
/// When two nodes have introduced themselves, the caller opens a branch for each channel and names itself on it. The
/// other node hands the branch to the fabric and answers. When all are answered, the caller sends ``MeshMessage/whole``.
struct MeshBranch {
    let channel: FabricChannel
    /// The connection for which this node has opened the branch; nil for an incoming branch.
    var trunk: MeshConnection?
}
