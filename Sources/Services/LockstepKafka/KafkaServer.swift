import Lockstep
@_exported import LockstepServing
import LockstepStreams
import NIOCore

/// Serves a set of streams to Kafka clients, on one node.
///
/// ```swift
/// let node = try await Node.join(NodeSettings().configuration())
/// let server = try await KafkaServer(serving: node.streams(), on: node, PortConfiguration(listen: "127.0.0.1:9092"))
/// try await node.run()
/// await server.close()
/// ```
///
/// While the node cannot serve, as in a quarantine, the server closes its port and its connections.
///
/// Every member but witnesses starts a server, because the servers form a group in which they learn each other's addresses.
public final class KafkaServer: Sendable {
    /// The address at which the server listens.
    public let address: NodeAddress
    private let port: ClientPort
    private let broker: Broker
    private let announcing: Task<Void, Never>

    /// Starts a server, which serves until ``close()``. The port opens when the node has loaded its replica, and has a quorum.
    ///
    /// - Parameters:
    ///   - streams: Streams that `node` hosts.
    ///   - node: The node.
    ///   - configuration: The address, the password and the limits.
    ///   - partitions: The number of partitions of a topic that a client creates by using it.
    ///   - createsTopics: False if a client has to create a topic before it uses that topic.
    ///   - authorizer: The users and their rights. Without it, the only user is `default`, with the configuration's password and all rights.
    /// - Throws: `invalidConfiguration` if the settings are wrong or the port is taken; otherwise the errors of hosting a group.
    public init(
        serving streams: Streams, on node: Node, _ configuration: PortConfiguration, partitions: Int = 1,
        createsTopics: Bool = true, authorizer: (any KafkaAuthorizer)? = nil
    )
        async throws
    {
        try configuration.check()
        let broker = try await Broker(
            streams, on: node, configuration, partitions: partitions, createsTopics: createsTopics,
            authorizer: authorizer ?? DefaultUser(configuration: configuration))
        try await broker.waitUntilServing()
        port = try await ClientPort(configuration, for: "Kafka", of: node, on: Broker.loop.eventLoop) { channel in
            try broker.accept(channel)
        } dismiss: { _ in
            await broker.dismissClients()
        }
        address = port.address
        let announced = configuration.announced(address, of: node)
        self.broker = broker
        announcing = Task { await broker.keepAnnouncing(announced) }
        node.beforeLeaving(waitFor: self)
    }

    /// Closes the port, answers the writes that have begun, and closes all connections.
    ///
    /// The writes have a fifth of the node's `leaveTimeout`. A node that leaves its cluster first lets its server answer them.
    public func close() async {
        await prepareToLeave()
        announcing.cancel()
        broker.connections.closeAll()
    }
}

extension KafkaServer: LeaveAware {
    /// Closes the port, and answers the requests that have begun. The node calls this before it leaves its cluster.
    public func prepareToLeave() async {
        await port.close()
        broker.connections.stopAll()
        await broker.node.waitForAnswers { self.broker.connections.isEmpty }
    }
}
