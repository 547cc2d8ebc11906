import Distributed
import LockstepNetwork
import Logging
import Synchronization

/// This process as a client of a cluster: it calls groups through the members, and is not a member itself.
///
/// ```swift
/// let client = try await Client.connect(ClientConfiguration(cluster: "warehouse"))
/// let inventory = try await client.group(Inventory.self, "inventory")
/// print(try await inventory.receive(5, of: "bolt"))
/// await client.close()
/// ```
///
/// When its member dies or loses its majority, the client goes on with another one. Every update runs once: the replicas
/// know which of a client's updates have run, and their outcomes.
public final class Client: Sendable {
    /// The configuration that the client connected with.
    public let configuration: ClientConfiguration
    /// The actor system with which this client resolves references: see <doc:Handles>.
    public let actorSystem: LockstepSystem
    let core: ClientCore
    private let workers = Mutex<[Worker]>([])

    private struct Worker {
        weak var value: (any LeaveAware & AnyObject)?
    }

    init(_ core: ClientCore, _ actorSystem: LockstepSystem) {
        configuration = core.configuration
        self.actorSystem = actorSystem
        self.core = core
    }

    /// Waits until a member is connected.
    package convenience init(through core: ClientCore) async throws {
        let references = ClientReferences(core)
        self.init(core, LockstepSystem { references })
        let reply = PendingReply(onCancel: .ends)
        core.orders.give(.submit(ClientCall(.connect, reply, deadline: configuration.connectTimeout.deadline)))
        try await reply.value(as: Void.self)
    }

    /// Finds a member of the cluster: on this host by the cluster's name, and on others by the seeds.
    ///
    /// - Parameters:
    ///   - configuration: The cluster's name, and how to reach and trust its members.
    ///   - logger: Receives connection events, at `debug`.
    /// - Throws: ``LockstepError``: ``LockstepError/Code/joinTimedOut`` if no member was found, and
    ///   ``LockstepError/Code/invalidConfiguration`` if the members do not trust this client; or `CancellationError`.
    public static func connect(
        _ configuration: ClientConfiguration,
        logger: Logger = Logger(label: "lockstep", factory: { _ in SwiftLogNoOpLogHandler() })
    ) async throws -> Client {
        try configuration.check()
        return try await Client(through: try ClientCore(configuration, logger: LogRelay.relaying(to: logger)))
    }

    /// The members of the cluster in rank order, as last reported to the client.
    public var members: [ClusterView.Member] { core.orders.members }

    /// Returns the credentials for direct connections to members and to other clients.
    public func channelCredentials() throws -> ChannelCredentials {
        guard let credentials = core.credentials, !core.orders.isClosed else { throw ClientOrders.closed }
        // The processes of a pipeline can run code in each other, and so could read a member's key.
        guard credentials.key.grant == nil else {
            throw LockstepError(
                .notPermitted, "An issued key opens no channels. Use the cluster key, or call the pipeline over HTTP.")
        }
        return credentials
    }

    /// The places at which the members accept channels, in rank order; nil once the client is closed.
    public var channelAddresses: [ChannelAddress]? {
        core.orders.isClosed ? nil : members.filter(\.role.hosts).map(\.channelAddress)
    }

    /// Lets a worker end its work before this client closes. The client does not retain the worker.
    @_spi(Services)
    public func beforeClosing(waitFor worker: some LeaveAware & AnyObject) {
        workers.withLock { $0 = $0.filter { $0.value != nil } + [Worker(value: worker)] }
    }

    /// Ends the sessions, and the connections with the members. Calls that wait fail. Nothing happens the second time.
    ///
    /// The closures that run under the client's locks are cancelled first, and the sessions stay open until they have ended.
    public func close() async {
        for worker in workers.withLock({ $0.compactMap(\.value) }) { await worker.prepareToLeave() }
        let reply = PendingReply(onCancel: .waitsOn)
        core.orders.give(.close(reply))
        // The client is closed whatever the reply says.
        try? await reply.value(as: Void.self)
    }
}

/// The thread of a client, which runs while the client or one of its handles is referenced.
package final class ClientCore: Sendable {
    let configuration: ClientConfiguration
    package let orders: ClientOrders
    let credentials: ChannelCredentials?
    let referenceScope = ReferenceScope()

    /// - Parameter orders: The orders for a loop that is run elsewhere.
    package init(_ configuration: ClientConfiguration, _ orders: ClientOrders, _ credentials: ChannelCredentials? = nil)
    {
        self.configuration = configuration
        self.orders = orders
        self.credentials = credentials
    }

    convenience init(_ configuration: ClientConfiguration, logger: Logger) throws {
        let identity = NodeIdentity(cluster: configuration.cluster, name: configuration.name)
        // A client that stays on this host needs no certificate.
        // Without the network module it has no caller, and reaches the members over local sockets.
        let caller =
            configuration.seeds.isEmpty
            ? try? StreamCaller(.plaintext, of: identity, logger: logger)
            : try StreamCaller(configuration.security, of: identity, logger: logger)
        let key = try configuration.key.loadForClient()
        let loop = try ClientLoop(configuration, key, logger) { address throws(RendezvousError) in
            try caller?.connect(to: address, for: .clients)
        }
        self.init(
            configuration, loop.orders,
            ChannelCredentials(
                identity: identity, key: key, caller: configuration.seeds.isEmpty ? nil : caller, logger: logger))
        _ = try loop.start(thread: "lockstep-caller")
    }

    deinit { orders.give(.close(PendingReply())) }
}
