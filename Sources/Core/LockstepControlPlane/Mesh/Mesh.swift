import LockstepFabric
import Logging

/// A node's connections to the others of its cluster: they exchange their memory when they meet, and then small
/// messages, apart from the memory through which groups communicate.
///
/// For its own host each node listens at an address that its cluster and its incarnation give; only processes of its
/// own user that know the cluster's key may connect. For others a node listens at its port, and memory is exchanged by
/// connections of the fabric (``MeshBranch``), or by an RDMA device, which then carries the messages too. One thread sleeps until a message arrives; no peer
/// can hold it up.
package final class Mesh: Sendable {
    package typealias Handler = @Sendable (MeshEvent) -> Void

    /// This node, as the others know it.
    package let own: MeshNode
    private let orders: OrderQueue<MeshLoop.Order>
    private let thread: BlockingThread

    /// Listens for the others.
    init(_ plan: MeshPlan) throws(RendezvousError) {
        own = plan.own
        let loop = try MeshLoop(plan)
        orders = loop.sockets.orders
        thread = try loop.start(thread: "lockstep-mesh")
        plan.network?.endpoint.nodes.setOpen(true)
    }

    deinit { close() }

    /// Connects to a node, unless it is connected: ``MeshEvent/connected(_:_:because:)`` or ``MeshEvent/failed(_:_:)``
    /// follows. Two nodes may call each other at once: one connection stays.
    package func connect(to node: MeshNode) { orders.give(.connect(node)) }

    /// Connects anew with a node whose memory is out of reach: ``MeshEvent/disconnected(_:_:)`` comes before the other
    /// events, unless the other side has begun to reconnect.
    package func renew(_ node: MeshNode) { orders.give(.renew(node)) }

    /// Ends the connection to a node if its memory is out of reach: ``MeshEvent/disconnected(_:_:)`` follows then.
    package func closeIfBroken(_ node: UInt64) { orders.give(.closeIfBroken(node)) }

    /// Starts an unanswered call to a node anew, because TCP repeats its first packet only after a second or more.
    package func redial(_ node: UInt64) { orders.give(.redial(node)) }

    /// Connects in a moment to a node that was not reached: it may only have had no time to answer.
    package func connectAgain(to node: MeshNode) { orders.give(.connectAgain(node)) }

    /// Sends up to 64 KiB to a node. Without a connection to it, nothing happens. A node that does not read loses its
    /// connection when 4 MiB wait for it.
    package func send(_ kind: UInt16, _ bytes: [UInt8], with descriptor: Descriptor? = nil, to node: UInt64) {
        precondition(bytes.count <= ControlLimit.payloadBytesMax, "a message of the mesh has at most 64 KiB")
        orders.give(.send(.post(kind: kind, bytes), descriptor, to: node))
    }

    /// Sends a short message that must arrive although RDMA has failed. It may overtake other messages.
    package func sendBesideFabric(_ kind: UInt16, _ bytes: [UInt8], to node: UInt64) {
        orders.give(.sendBesideFabric(.post(kind: kind, bytes), to: node))
    }

    /// Sends up to 64 KiB of a large transfer, at a pace that does not delay heartbeats. Other messages may overtake it.
    package func sendPaced(_ kind: UInt16, _ bytes: [UInt8], to node: UInt64) {
        precondition(bytes.count <= ControlLimit.payloadBytesMax, "a message of the mesh has at most 64 KiB")
        orders.give(.sendPaced(kind: kind, bytes, to: node))
    }

    /// Ends a connection, after the messages already sent; the other side hears that this node has left.
    package func disconnect(_ node: UInt64) { orders.give(.disconnect(node)) }

    package func resources() async -> [ResourceUse]? { await orders.askForResources { .count($0) } }

    /// Says goodbye to all nodes and ends the mesh. Waits for a running handler, unless called from it.
    package func close() {
        orders.give(.close)
        thread.finish()
    }
}

extension Mesh: MeshPort {}

/// The settings and resources that a mesh is made from.
struct MeshPlan: Sendable {
    /// The cluster's name. Nodes of other clusters are refused.
    let cluster: String
    let key: SecretKey
    let own: MeshNode
    /// This node's memory, which every connected node maps.
    let region: Descriptor
    /// Called on the mesh's own thread, one event at a time, until ``Mesh/close()``.
    let handler: Mesh.Handler
    /// Logs rejected peers.
    let logger: Logger
    /// The network that reaches nodes of other hosts; nil if all are on this one.
    var network: MeshNetwork?
    /// The time that a connection may be silent before it has greeted; tests shorten it.
    var silenceNanoseconds = ControlLimit.silenceNanoseconds
    /// Maps a peer's region; tests make it fail.
    var map = MeshPlan.map

    static let map: @Sendable (_ region: Descriptor, _ size: Int) throws -> any PeerMemory = {
        try SharedPeerMemory(descriptor: $0.number, size: $1)
    }

    /// True if a node and this one share memory.
    func sharesMemory(with node: MeshNode) -> Bool {
        guard let network else { return true }
        return network.sharesMemory && own.traits.host.isShared(with: node.traits.host)
    }

    /// Returns the address at which a node of this host is called, as the handshake names it.
    func place(of node: UInt64) -> String { LocalSocket.address(of: cluster, node: node) }

    /// Returns the address at which a node of another host is called, with the channel of the fabric if one is given.
    func placeAbroad(of node: UInt64, for channel: FabricChannel? = nil) -> String {
        let place = "tcp/\(cluster)/\(String(node, radix: 16))"
        return channel.map { "\(place)/\($0)" } ?? place
    }
}

/// The resources that a mesh between hosts needs.
struct MeshNetwork: Sendable {
    let endpoint: StreamEndpoint
    /// This node's memory, whose threads are woken by incoming data.
    let region: SharedMemoryRegion
    /// True if nodes of one host still share memory, despite the network.
    let sharesMemory: Bool
    let rdma: RDMAUse
}
