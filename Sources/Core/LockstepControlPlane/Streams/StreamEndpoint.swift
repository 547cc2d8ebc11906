import Logging

/// The port of a node for nodes of other hosts: all connections come in here, and state their purpose.
package final class StreamEndpoint: Sendable {
    /// Connections of nodes that look for the cluster, of its nodes, of clients, of ``Channels``, and of its mirror.
    let visitors: StreamQueue
    let nodes: StreamQueue
    package let clients: StreamQueue
    package let channels: StreamQueue
    package let mirrors: StreamQueue
    /// Connects to other nodes as this one.
    package let caller: StreamCaller
    private let port: any StreamPort

    /// Listens at an address.
    ///
    /// - Parameter logger: Receives why connections were refused.
    /// - Throws: `RendezvousError.rejected` if the address is not available.
    init(at address: NodeAddress, _ caller: StreamCaller, logger: Logger) async throws {
        let visitors = try StreamQueue()
        let nodes = try StreamQueue()
        let clients = try StreamQueue()
        let channels = try StreamQueue()
        let mirrors = try StreamQueue()
        self.channels = channels
        self.mirrors = mirrors
        port = try await caller.network.listen(at: address, caller.security, limits: caller.limits, logger: logger) {
            stream in
            switch stream.purpose {
            case .rendezvous: visitors.add(stream)
            case .clients: clients.add(stream)
            case .channels: channels.add(stream)
            case .mirror: mirrors.add(stream)
            default: nodes.add(stream)
            }
        }
        self.visitors = visitors
        self.nodes = nodes
        self.clients = clients
        self.caller = caller
    }

    /// Listens as soon as the name in `address` resolves to this host. The DNS may learn of a new host after its node starts.
    package static func listen(
        at address: NodeAddress, _ caller: StreamCaller, deadline: Int64, logger: Logger
    ) async throws -> StreamEndpoint {
        var isLogged = false
        while true {
            do {
                return try await StreamEndpoint(at: address, caller, logger: logger)
            } catch RendezvousError.unresolved where now() < deadline {
                if !isLogged {
                    logger.warning("waiting for a name to resolve to this host", metadata: ["listen": "\(address)"])
                }
                isLogged = true
                try await sleep(for: .milliseconds(200))
            }
        }
    }

    deinit { close() }

    /// The address at which others reach this node.
    package var address: NodeAddress { port.address }

    /// Frees the port.
    func close() {
        port.close()
        for queue in [visitors, nodes, clients, channels, mirrors] { queue.setOpen(false) }
    }
}
