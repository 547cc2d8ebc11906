import CLockstep
import LockstepFabric
import LockstepProtocol

/// A node's way into its cluster, and, once it is a member, its part in keeping the cluster's address.
///
/// The nodes of one host find each other at an abstract address that the cluster's name gives. The node that finds it
/// free listens there, as the **registrar**, for all of them. When the expected number has come it proposes the first
/// view: each node connects its ``Mesh`` to all others, says that it is ready, and when all are, the registrar installs
/// the view. A node that comes later is told the members, connects to all of them, and is a **candidate**.
/// After a restart, fewer nodes form the first view if they may recover their durable groups (``VoteSummary``).
///
/// Nodes of several hosts have no such address. They find each other through the seeds (``Discovery``), and the rest of
/// this comment is about one host.
///
/// **No other first view forms under a cluster's name while a member of that cluster lives.** A proposal hands over the
/// listening socket itself: a node holds a copy of it from before it says that it is ready until it leaves, dies, or
/// finds that the proposal came to nothing. The kernel keeps the address taken as long as any node holds a copy. So:
///
/// - No node can listen there anew, and gather another first view, while a member lives. The address needs no
///   successor when the registrar dies, nothing is polled, and no stranger can take it.
/// - Every member answers there. If one that is stopped holds an unanswered connection, the newcomer's deadline ends its
///   wait.
/// - A candidate holds a copy too, until it is a member or gives up, and does not answer. The members that it has met
///   may all go before it is let in by others; it must not be a member without the address then. A candidate that has
///   lost all its connections gives up.
/// - If the registrar dies while it installs, some members may know of the view and some not. A member that does not
///   loses its connection, gives its copy up and asks at the address again. If any member has installed the view, the
///   address is still taken, by such members alone, and they answer: the view is formed, with the asking node in it. It
///   takes its place. If no member has, no node holds a copy in the end, and all gather anew.
/// - A node never installs a proposal that it has given up: the registrar's messages are read in order, and installing
///   comes before the end of its connection or not at all.
package final class Rendezvous: Sendable {
    /// The way in which a node came into its cluster.
    package enum Outcome: Sendable, Equatable {
        /// The node is in the first view, and connected to the members that are still alive. On one host it has no voters.
        case founded(rank: Int, members: [MeshNode], voters: Voters? = nil)
        /// The cluster runs, in this view. This node is connected to the members that could be reached, at least one,
        /// and has to ask them to be admitted.
        case candidate(view: UInt64, members: [MeshNode])
    }

    /// The node must start over as another incarnation: another node has its place, or the nodes that it followed are gone.
    package struct TryAgain: Error {
        package init() {}
    }

    package let outcome: Outcome
    package let mesh: Mesh
    private let address: ClusterAddress
    package let network: NodeNetwork?
    /// Nil if all nodes are on this host.
    package let seeds: SeedCalls?

    private init(_ outcome: Outcome, mesh: Mesh, address: ClusterAddress, network: NodeNetwork?, seeds: SeedCalls?) {
        self.seeds = seeds
        self.outcome = outcome
        self.mesh = mesh
        self.address = address
        self.network = network
    }

    deinit {
        leave()
    }

    /// Waits until all expected nodes are here and connected, or until a running cluster is found.
    ///
    /// - Parameters:
    ///   - request: The joining node and its cluster.
    ///   - handler: The mesh's event handler; it also receives events while the node joins.
    ///   - waiting: Called when the nodes that are present or missing change.
    /// - Throws: `RendezvousError`, or `CancellationError` if the task is cancelled. Nothing is left open.
    package static func join(
        _ request: RendezvousRequest, handler: @escaping Mesh.Handler,
        waiting: @escaping @Sendable (JoinProgress) -> Void
    ) async throws -> Rendezvous {
        try request.check()
        let control = try RendezvousControl()
        let address = ClusterAddress(request)
        let mesh = try Mesh(
            request.meshPlan { event in
                handler(event)
                control.note(event)
            }
        )
        var seeds: SeedCalls?
        do {
            seeds = try request.network.map { try SeedCalls(request, $0, own: mesh.own) { control.wake.wake() } }
            let outcome = try await withTaskCancellationHandler {
                try await withCheckedThrowingContinuation { joined in
                    control.start(resuming: joined) { [seeds] in
                        RendezvousClient(request, control, mesh, address, seeds, waiting: waiting)
                    }
                }
            } onCancel: {
                control.cancel()
            }
            control.finish()
            return Rendezvous(outcome, mesh: mesh, address: address, network: request.network, seeds: seeds)
        } catch {
            control.finish()
            seeds?.stop()
            mesh.close()
            request.network?.endpoint.close()
            throw error
        }
    }

    /// Sets the members that are reported to joining nodes. Call it for each installed view; the node answers at the
    /// cluster's address from its first view on.
    package func setMembers(_ members: [MeshNode], view: UInt64, voters: Voters? = nil) throws(RendezvousError) {
        let cluster = RunningCluster(view: view, members: members, voters: voters)
        if let seeds { seeds.tell(.view(cluster)) } else { try address.answer(with: cluster) }
    }

    /// Says goodbye to all nodes, ends the threads and closes everything.
    package func leave() {
        seeds?.stop()
        mesh.close()
        address.giveUp()
        network?.endpoint.close()
    }
}
