import Glibc
@_spi(Services) import Lockstep
@_spi(Services) import LockstepNetwork
import NIOCore
import NIOPosix

/// The settings of a port at which a node serves the clients of another system, such as Redis or Kafka.
public struct PortConfiguration: Sendable {
    /// The address of the port. With port 0 the system chooses one.
    public var listen: NodeAddress
    /// The host name that clients get for this node. Nil means the host of ``listen``, or else that of the node's own address.
    public var announcedHost: String?
    /// The password of the user `default`. The server requires one unless it listens on loopback.
    public var password: String?
    /// The PEM files with the server's certificate chain and its private key; nil for no TLS. TLS needs the package trait `TLS`.
    /// New connections use changed files after a few seconds.
    public var tls: (certificateFile: String, keyFile: String)?
    /// The most connections. The server refuses a further client, also if all ports together have used up their descriptors.
    public var connectionsMax = 10_000
    /// The ``connectionsMax``, or fewer if the process may open too few files for them.
    public var effectiveConnectionsMax: Int { min(connectionsMax, ConnectionBudget.shared.size) }
    /// The most bytes that all connections together may have unprocessed or unsent. Beyond that, the server closes the connection
    /// that has the most. These bytes count towards the node's memory limit, so the server allows at most a quarter of that limit.
    public var bufferBytesMax = 512 << 20

    /// Creates the default settings for an address.
    public init(listen: NodeAddress) { self.listen = listen }

    /// Throws `invalidConfiguration` if a server would refuse these settings. A program can call this before it joins its cluster.
    public func check() throws(LockstepError) {
        if let tls { _ = try PortCredentials(certificateFile: tls.certificateFile, keyFile: tls.keyFile, logger: nil) }
        guard password != "" else {
            throw LockstepError(.invalidConfiguration, "The password is empty. Choose a long one.")
        }
        guard password != nil || isLoopback else {
            throw LockstepError(
                .invalidConfiguration,
                "Other hosts can reach \(listen), so the store needs a password. Set one, or listen at 127.0.0.1.")
        }
    }

    private var isLoopback: Bool {
        // A name that does not resolve counts as public, and so needs a password.
        let address = (try? SocketAddress.makeAddressResolvingHost(listen.host, port: 0))?.ipAddress
        return address == "::1" || address?.hasPrefix("127.") == true
    }

    // MARK: - For servers

    /// The time in which a client must have given the password.
    package static let loginTimeout = TimeAmount.seconds(10)
    /// The time for which a server that stops keeps a socket after its last answer. Closing a socket with unread input resets the
    /// connection, and discards the answers that are still on their way.
    package static let linger = TimeAmount.milliseconds(200)
    /// The most sockets beyond ``connectionsMax``. A refused client keeps its socket until it has read the reason, and such sockets
    /// must not take the descriptors of the log.
    private static let refusedMax = 32

    /// Notes that a client has logged in, so that strangers cannot displace it. Returns false if the process has no room for the client.
    package static func recognize(_ channel: any Channel) -> Bool { ConnectionBudget.shared.recognize(channel) }

    /// Returns whether a guess is the password. Any guess is right if there is no password.
    package func accepts(password guess: some Collection<UInt8>) -> Bool {
        password?.isPassword(guessedAs: guess) ?? true
    }

    /// Returns the limit of the buffers on a node.
    package func bufferLimit(on node: Node) async -> Int { min(bufferBytesMax, (await node.memory.limit ?? .max) / 4) }

    /// Returns the address that clients get for a node whose server listens at `address`.
    package func announced(_ address: NodeAddress, of node: Node) -> NodeAddress {
        let isWildcard = ["0.0.0.0", "::"].contains(address.host)
        return NodeAddress(
            announcedHost ?? (isWildcard ? node.configuration.listen?.host ?? "" : address.host), port: address.port)
    }

    /// A function that opens a socket at an address, and returns the socket with its actual address.
    typealias Listen = @Sendable (NodeAddress) async throws -> (any Channel, NodeAddress)

    /// Reads the credentials, and returns the function that opens the port. `accept` runs on the event loop for each new connection.
    func listening(for node: Node, on loop: any EventLoop, accept: @escaping @Sendable (any Channel) throws -> Void)
        throws -> Listen
    {
        let credentials = try tls.map { [logger = node.logger] certificateFile, keyFile in
            try RenewingCredentials([certificateFile, keyFile], logger: logger) { () throws(LockstepError) in
                try PortCredentials(certificateFile: certificateFile, keyFile: keyFile, logger: logger)
            }
        }
        credentials?.watch(every: .seconds(1))
        return { address in
            try await self.open(at: address, on: loop) { channel in
                try (credentials?.current as? PortCredentials)?.encrypt(channel)
                try accept(channel)
            }
        }
    }

    private func open(
        at address: NodeAddress, on loop: any EventLoop, accept: @escaping @Sendable (any Channel) throws -> Void
    )
        async throws -> (any Channel, NodeAddress)
    {
        let count = NIOLoopBoundBox.makeBoxSendingValue(0, eventLoop: loop)
        let bootstrap = ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: 1024)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            // As in Redis, a client whose host has vanished loses its connection after ten minutes.
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: 300)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: 100)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPCNT)), value: 3)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
        do {
            return try await bootstrap.listen(at: address) { channel in
                guard count.value - Self.refusedMax < connectionsMax else { throw ChannelError.ioOnClosedChannel }
                try ConnectionBudget.shared.admit(channel)
                count.value += 1
                channel.closeFuture.whenComplete { _ in count.value -= 1 }
                try accept(channel)
            }
        } catch let error where !(error is CancellationError) {
            let reason = (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
            throw LockstepError(
                .invalidConfiguration,
                "The store cannot listen at \(address): \(reason). Choose another address or port.")
        }
    }
}
