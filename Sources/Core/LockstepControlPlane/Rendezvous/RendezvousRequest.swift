import Glibc
import LockstepFabric
import LockstepProtocol
import Logging

/// The parameters that a node needs to find the others of its cluster.
package struct RendezvousRequest: Sendable {
    /// The cluster's name: 1 to 64 bytes of `[A-Za-z0-9._-]`.
    package var cluster: String
    package var name: String
    /// The number of nodes in the first view.
    package var expected: Int
    /// A random number, new for each attempt to join.
    package var incarnation: UInt64
    package var region: SharedMemoryRegion
    /// The deadline of the join, on the clock of `lockstep_monotonic_ns`.
    package var deadline: Int64
    /// The key that the nodes of the cluster prove to each other that they know.
    var key: SecretKey
    /// Logs the peers that this node rejects.
    var logger: Logger
    /// The properties of the node that other members use to decide on views and placements.
    package var traits = NodeTraits(.member, NodeLabels(), on: .own)
    package var founding = Founding()
    /// The network that reaches nodes of other hosts; nil if all are on this one.
    package var network: NodeNetwork?
    /// See ``Discovery/period``. On one host, nodes that restart wait this long for the other expected nodes.
    package var period = Discovery.period(for: .milliseconds(100))
    /// See ``Discovery/leaseTerm``.
    package var leaseTerm: Int64 = 0
    /// The time that a connection to the registrar here may be silent; tests shorten it.
    var silenceNanoseconds = ControlLimit.silenceNanoseconds
    /// The function with which the mesh maps the memory of other nodes; tests make it fail.
    var map = MeshPlan.map

    package init(
        cluster: String, name: String, expected: Int, incarnation: UInt64, region: SharedMemoryRegion,
        deadline: Int64, key: SecretKey, logger: Logger
    ) {
        self.cluster = cluster
        self.name = name
        self.expected = expected
        self.incarnation = incarnation
        self.region = region
        self.deadline = deadline
        self.key = key
        self.logger = logger
    }

    /// The address of the registrar, as the handshake names it.
    var place: String { network == nil ? LocalSocket.address(of: cluster) : "tcp/\(cluster)" }

    /// The progress of this node before it has met any other.
    var progressAlone: JoinProgress {
        JoinProgress(present: [name], expected: expected, votes: founding.votes)
    }

    /// Returns this node's introduction.
    func hello(of node: MeshNode) -> RendezvousHello {
        RendezvousHello(
            cluster: cluster, expected: expected, node: node, votes: founding.votes, seeds: network?.seeds ?? [],
            recordedVoters: founding.voters)
    }

    /// Throws if the registrar would reject the request, before any socket is opened.
    func check() throws(RendezvousError) {
        guard (1...ControlLimit.membersMax).contains(expected) else {
            throw .rejected(
                "A cluster has 1 to \(ControlLimit.membersMax) nodes, not \(expected): expect fewer.")
        }
        guard (1...ControlLimit.nameBytesMax).contains(name.utf8.count) else {
            throw .rejected("A node's name has 1 to \(ControlLimit.nameBytesMax) bytes: choose another.")
        }
    }

    /// Returns the plan for this node's mesh.
    func meshPlan(_ handler: @escaping Mesh.Handler) throws(RendezvousError) -> MeshPlan {
        let own = MeshNode(
            name: name, incarnation: incarnation, process: getpid(), regionSize: region.region.size, traits: traits,
            address: network?.endpoint.address)
        let descriptor = try Descriptor(copying: region.descriptor)
        return MeshPlan(
            cluster: cluster, key: key, own: own, region: descriptor, handler: handler, logger: logger,
            network: network.map {
                MeshNetwork(endpoint: $0.endpoint, region: region, sharesMemory: $0.sharesMemory, rdma: $0.rdma)
            }, map: map)
    }
}
