import Lockstep
@_exported import LockstepServing
import LockstepStore
import NIOCore

/// Serves a namespace of the store to Redis clients, on one node.
///
/// ```swift
/// let node = try await Node.join(NodeSettings().configuration())
/// let server = try await RedisServer(serving: node.namespace(), on: node, PortConfiguration(listen: "127.0.0.1:6379"))
/// try await node.run()
/// await server.close()
/// ```
///
/// While the node cannot serve, as in a quarantine, the server closes its port and its connections.
///
/// Every member but witnesses starts a server, because the servers form a group for publishing and for waking blocked clients.
public final class RedisServer: Sendable {
    /// The address at which the server listens.
    public let address: NodeAddress
    private let port: ClientPort
    private let server: Server

    /// Starts a server, which serves until ``close()``. The port opens when the node has loaded its replicas.
    ///
    /// - Parameters:
    ///   - namespace: A namespace that `node` hosts.
    ///   - node: The node.
    ///   - configuration: The address, the password and the limits.
    /// - Throws: `invalidConfiguration` if the settings are wrong or the port is taken; otherwise the errors of hosting a group.
    public init(serving namespace: Namespace, on node: Node, _ configuration: PortConfiguration) async throws {
        try configuration.check()
        let server = try await Server(namespace, on: node, configuration)
        try await server.waitUntilLoaded(namespace)
        port = try await ClientPort(configuration, for: "Redis", of: node, on: RedisLoop.eventLoop) { channel in
            try RedisLoop.assumeIsolated { try server.accept(channel) }
        } dismiss: { reason in
            await server.dismissClients(because: reason)
        }
        address = port.address
        self.server = server
        await server.begin(at: address)
        node.beforeLeaving(waitFor: self)
    }

    package func publishUsers(in directory: UserDirectory) async { await server.publishUsers(in: directory) }

    /// Closes the port, answers the commands that have begun, and closes all connections.
    ///
    /// The commands have a fifth of the node's `leaveTimeout`. A node that leaves its cluster first lets its server answer them.
    public func close() async {
        await prepareToLeave()
        await server.end()
    }
}

extension RedisServer: LeaveAware {
    /// Closes the port, and answers the commands that have begun. The node calls this before it leaves its cluster.
    public func prepareToLeave() async {
        await server.resign()
        await port.close()
        await server.finishCommands()
    }
}
