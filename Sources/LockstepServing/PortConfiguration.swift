import Glibc
import Lockstep
import LockstepNetwork
import NIOCore
import NIOPosix

#if TLS
    import NIOSSL
#endif

/// The settings of a port at which a node serves the clients of another system, such as Redis or Kafka.
public struct PortConfiguration: Sendable {
    /// The address of the port. With port 0 the system chooses one.
    public var listen: NodeAddress
    /// The host name that clients get for this node. Nil means the host of ``listen``, or else that of the node's own address.
    public var announcedHost: String?
    /// The password of the user `default`. The server requires one unless it listens on loopback.
    public var password: String?
    /// The PEM files with the server's certificate chain and its private key; nil for no TLS. TLS needs the package trait `TLS`.
    public var tls: (certificateFile: String, keyFile: String)?
    /// The most connections. The server refuses a further client.
    public var connectionsMax = 10_000
    /// The most bytes that all connections together may have unprocessed or unsent. Beyond that, the server closes the connection
    /// that has the most. These bytes count towards the node's memory limit, so the server allows at most a quarter of that limit.
    public var bufferBytesMax = 512 << 20

    /// Creates the default settings for an address.
    public init(listen: NodeAddress) { self.listen = listen }

    /// Throws `invalidConfiguration` if a server would refuse these settings. A program can call this before it joins its cluster.
    public func check() throws(LockstepError) {
        _ = try encryption()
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
        let address = (try? SocketAddress.makeAddressResolvingHost(listen.host, port: 0))?.ipAddress
        return address == "::1" || address?.hasPrefix("127.") == true
    }

    /// Returns a function that prepares a new connection for TLS, if that is configured.
    private func encryption() throws(LockstepError) -> @Sendable (any Channel) throws -> Void {
        guard let (certificateFile, keyFile) = tls else { return { _ in } }
        #if TLS
            do {
                var settings = try TLSConfiguration.makeServerConfiguration(
                    certificateChain: NIOSSLCertificate.fromPEMFile(certificateFile).map { .certificate($0) },
                    privateKey: .privateKey(NIOSSLPrivateKey(file: keyFile, format: .pem)))
                settings.minimumTLSVersion = .tlsv12
                let context = try NIOSSLContext(configuration: settings)
                return { try $0.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: context)) }
            } catch {
                throw LockstepError(
                    .invalidConfiguration,
                    "\"\(certificateFile)\" and \"\(keyFile)\" must be readable PEM files with a certificate and its key: \(error)."
                )
            }
        #else
            throw LockstepError(
                .invalidConfiguration,
                "This build has no TLS, and cannot use \"\(certificateFile)\" and \"\(keyFile)\". Build it with `--traits TLS`."
            )
        #endif
    }

    // MARK: - For servers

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

    /// Opens the port, and returns it with its address. `accept` runs on the event loop for each new connection.
    package func open(on loop: any EventLoop, accept: @escaping @Sendable (any Channel) throws -> Void) async throws
        -> (any Channel, NodeAddress)
    {
        let encrypt = try encryption()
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
            return try await bootstrap.listen(at: listen) { channel in
                try encrypt(channel)
                try accept(channel)
            }
        } catch let error where !(error is CancellationError) {
            let reason = (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
            throw LockstepError(
                .invalidConfiguration,
                "The store cannot listen at \(listen): \(reason). Choose another address or port.")
        }
    }
}
