import Glibc
import LockstepControlPlane
import Logging
import NIOCore
import NIOPosix
import Synchronization

/// The port at which a node accepts connections from other hosts. Each must state its purpose promptly.
final class TCPPort: StreamPort {
    let address: NodeAddress
    private let port: any Channel

    /// Starts listening at an address.
    ///
    /// - Parameters:
    ///   - logger: Receives why connections were refused.
    ///   - take: Receives the connections; returns false to end one.
    /// - Throws: `RendezvousError.rejected` or `.unresolved` if the address cannot be bound.
    init(
        at address: NodeAddress, _ security: StreamSecurity, limits: StreamLimits = StreamLimits(), logger: Logger,
        take: @escaping @Sendable (IncomingStream) -> Bool
    ) async throws {
        let refusals = Refusals(logger)
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelOption(.autoRead, value: false)
        do {
            (port, self.address) = try await bootstrap.listen(at: address) {
                try Self.admit($0, security, limits, refusals, take)
            }
        } catch let error where !(error is CancellationError) {
            // The parser fails for a host name, which is no mistake.
            let isName = (try? SocketAddress(ipAddress: address.host, port: 0)) == nil
            // The resolver's errors have no errno.
            if isName, [nil, EADDRNOTAVAIL].contains((error as? IOError)?.errnoCode) {
                throw RendezvousError.unresolved(
                    detail: """
                        The name "\(address.host)" does not resolve to an address of this host: \(error). Correct `listen`, \
                        or the name's record in the DNS.
                        """)
            }
            throw RendezvousError.rejected(
                "This node cannot listen at \(address): \(error). Choose another address or port for `listen`.")
        }
    }

    func close() { port.close(promise: nil) }

    private static func admit(
        _ channel: any Channel, _ security: StreamSecurity, _ limits: StreamLimits, _ refusals: Refusals,
        _ take: @escaping (IncomingStream) -> Bool
    ) throws {
        try ConnectionBudget.shared.admit(channel, descriptors: TCPSocket.descriptorCount)
        try channel.setConnectionOptions()
        let socket = try TCPSocket()
        let whom = "process at \(channel.remoteAddress.map(NodeAddress.init)?.description ?? "an address unknown")"
        #if TLS
            if let credentials = security.certificate {
                let gate = try TLSGate(as: .server, credentials, whom: whom, expecting: nil) { [weak socket] names in
                    socket?.note(names: names)
                } onProblem: {
                    refusals.note($0)
                }
                try gate.install(on: channel)
            }
        #endif
        let silence = channel.eventLoop.scheduleTask(in: .nanoseconds(ControlLimit.silenceNanoseconds)) {
            channel.close(promise: nil)
        }
        channel.closeFuture.whenComplete { _ in silence.cancel() }
        let handler = MessageHandler(socket) { [weak channel] bytes in
            guard let channel, let purpose = StreamPurpose(rawValue: bytes[0]) else {
                return false
            }
            silence.cancel()
            socket.purpose = purpose
            socket.enforce(limits.limit(for: purpose), on: channel)
            return take(IncomingStream(socket: socket, purpose: purpose))
        } onProblem: {
            refusals.note("The \(whom) \($0)")
        }
        try channel.pipeline.syncOperations.addHandler(handler)
        socket.begin(on: channel)
    }
}

extension ServerBootstrap {
    /// Opens a port, and returns it with its address. Child processes inherit neither the port nor its connections.
    ///
    /// `accept` runs on the event loop of each new connection.
    public func listen(at address: NodeAddress, accept: @escaping @Sendable (any Channel) throws -> Void) async throws
        -> (any Channel, NodeAddress)
    {
        let port = try await serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try channel.closeOnExec() } }
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.closeOnExec()
                    try accept(channel)
                }
            }
            .bindPatiently(to: address)
        return (port, NodeAddress(address.host, port: port.localAddress?.port ?? address.port))
    }

    /// Binds, with retries: this node's previous incarnation may be about to free the port.
    private func bindPatiently(to address: NodeAddress) async throws -> any Channel {
        let lookup = NameLookup(address, on: MultiThreadedEventLoopGroup.singleton.next())
        let found = try await lookup.addresses.get().first
        func bindOnce() async throws -> any Channel {
            // For an unknown name, this call throws the resolver's error.
            guard let found else { return try await bind(host: address.host, port: address.port).get() }
            return try await bind(to: found).get()
        }
        for _ in 0..<20 {
            do {
                return try await bindOnce()
            } catch let error as IOError where error.errnoCode == EADDRINUSE {
                try await Task.sleep(for: .milliseconds(50))
            }
        }
        return try await bindOnce()
    }
}

/// Logs why connections were refused, from any thread.
private final class Refusals: Sendable {
    private let rejections: Mutex<RejectionLog>

    init(_ logger: Logger) { rejections = Mutex(RejectionLog(logger)) }

    func note(_ sentence: String) { rejections.withLock { $0.note(because: sentence) } }
}

extension NodeAddress {
    fileprivate init(_ address: SocketAddress) { self.init(address.ipAddress ?? "", port: address.port ?? 0) }
}
