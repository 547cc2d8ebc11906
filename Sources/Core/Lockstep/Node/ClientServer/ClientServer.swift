import Logging
import Synchronization

/// Lets clients call groups through this node: on this host at an address of its own, and from other hosts at the node's port.
///
/// One thread serves all clients and waits for none. It begins the usual requests itself, and tasks run the requests that may wait.
final class ClientServer: Sendable {
    private let orders: OrderQueue<ClientServerLoop.Order>
    private let drained = PendingReply()
    private let thread: BlockingThread
    private let watching: [Task<Void, Never>]

    /// Serves until ``stop()``, and tells clients of the views, and whether this node has a majority.
    init(
        _ configuration: NodeConfiguration, _ registry: GroupRegistry, _ authority: ClientAuthority,
        _ views: AsyncStream<ClusterView>,
        majority: AsyncStream<Bool>, comingIn streams: StreamQueue?, logger: Logger
    ) throws {
        var listeners: [any ControlListener] = []
        if configuration.fabric.sharesMemory {
            let address = ClientAddress(cluster: configuration.cluster, node: configuration.name).text
            listeners.append(try LocalListener(atFree: address))
        }
        if let streams {
            listeners.append(streams)
            streams.setOpen(true)
        }
        let loop = try ClientServerLoop(
            ClientRequestHandler(node: configuration.name, registry: registry), cluster: configuration.cluster,
            try configuration.key.load(), authority, listeners, logger)
        orders = loop.sockets.orders
        thread = try loop.start(thread: "lockstep-client")
        watching = [
            Task { [orders] in for await _ in views { orders.give(.view) } },
            Task { [orders] in for await hasMajority in majority { orders.give(.majority(hasMajority)) } },
        ]
    }

    /// Returns the fill of the server's tables; nil if its thread is busy or has ended.
    func resources() async -> [ResourceUse]? { await orders.askForResources { .count($0) } }

    /// Ends the connections whose credentials are revoked.
    func dismissRevoked() { orders.give(.dismissRevoked) }

    /// Refuses new requests, and returns a reply that is answered once all earlier requests are.
    func drain() -> PendingReply {
        orders.give(.drain(drained))
        return drained
    }

    /// Ends every connection, and returns when the address is free.
    ///
    /// - Parameter isOrderly: False if a client's request may have caused the stop. Clients then do not resend their
    ///   queries.
    func stop(isOrderly: Bool) {
        for task in watching { task.cancel() }
        orders.give(.stop(isOrderly: isOrderly))
        thread.finish()
        drained.succeed(())
    }
}

/// A member's connection with a client.
package final class ClientGuest: SocketLink {
    package let connection: Connection<ClientMessage>
    /// The name with which the client has introduced itself.
    var name: String?
    var isKnown: Bool { name != nil }
    /// The client's rights; nil if it has the cluster key.
    var grant: Grant? { connection.handshake.grant }
    var hasGivenOrder = false
    var backup: ClientAuthority.Backup?
    /// The number of unanswered requests, without the ``waitingQueries``.
    var unanswered = 0
    /// The numbers of the unanswered queries that may wait for news. A node that leaves does not wait for them.
    var waitingQueries: Set<UInt64> = []
    /// The size of the client's largest recent result.
    var usualResultBytes = 0
    /// The function with which any thread answers this client; nil before the first request.
    var reply: ClientRequestHandler.Reply?
    /// The queues in which the client's requests to a group begin in order.
    var ways: [Way: AsyncStream<Job>.Continuation] = [:]
    /// The requests in ``ways`` that have not begun. A later request must not pass them.
    let queuedJobs = JobCount()
    /// The numbers of the unanswered requests with long arguments.
    var longRequests: Set<UInt64> = []
    /// One watch for each session; there may be several with one group.
    var watches: [ClientWatch] = []

    package typealias Job = (number: UInt64, request: ClientRequest)

    final class JobCount: Sendable {
        let count = Atomic(0)
    }

    struct Way: Hashable {
        let group: GroupID
        /// True for the requests that pass a long one.
        let isPassing: Bool
    }

    init(_ socket: any ControlSocket, _ handshake: Handshake) { connection = Connection(socket, handshake) }

    package var expiry: Int64 {
        isKnown
            ? connection.heardAt + ClientLimit.silenceNanoseconds
            : connection.openedAt + ControlLimit.silenceNanoseconds
    }
}
