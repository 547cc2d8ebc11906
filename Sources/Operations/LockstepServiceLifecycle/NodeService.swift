import Lockstep
import ServiceLifecycle

/// A node as a service of a `ServiceGroup`. The node stays in its cluster until the group shuts down, and leaves then.
///
/// ```swift
/// let group = ServiceGroup(services: [NodeService(node), scheduler], gracefulShutdownSignals: [.sigterm], logger: logger)
/// try await group.run()
/// ```
///
/// Services stop in the reverse order, so the node comes before the services that use it.
public struct NodeService: Service {
    private let node: Node

    /// Creates the service of a node that has joined its cluster.
    public init(_ node: Node) { self.node = node }

    /// Runs `Node.run()` until the group shuts down.
    ///
    /// - Throws: The errors of `Node.run()`.
    public func run() async throws {
        try await node.run { stay in await cancelWhenGracefulShutdown(stay) }
    }
}
