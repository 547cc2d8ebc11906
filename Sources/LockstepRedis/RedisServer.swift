import Glibc
import Lockstep
import LockstepNetwork
import LockstepStore
import NIOCore
import NIOPosix

#if TLS
    import NIOSSL
#endif

/// Serves a namespace of the store to Redis clients, on one node.
///
/// ```swift
/// let node = try await Node.join(NodeSettings().configuration())
/// let server = try await RedisServer(serving: node.namespace(), on: node, .init(listen: "127.0.0.1:6379"))
/// try await node.run()
/// await server.close()
/// ```
///
/// Every member but witnesses starts a server, because the servers form a group for publishing and for waking blocked clients.
public final class RedisServer: Sendable {
    /// The settings of a server.
    public struct Configuration: Sendable {
        /// The address of the port. With port 0 the system chooses one.
        public var listen: NodeAddress
        /// The host name that `CLUSTER SLOTS` gives to clients. Nil means the host of ``listen``, or else that of the node's own address.
        public var announcedHost: String?
        /// The password of the user `default`. The server requires one unless it listens on loopback.
        public var password: String?
        /// The PEM files with the server's certificate chain and its private key; nil for no TLS. TLS needs the package trait `TLS`.
        public var tls: (certificateFile: String, keyFile: String)?
        /// The most connections. A further client gets an error.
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
        fileprivate func encryption() throws(LockstepError) -> @Sendable (any Channel) throws -> Void {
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
    }

    /// The address at which the server listens.
    public let address: NodeAddress
    private let port: any Channel
    private let server: Server

    /// Starts a server, which serves until ``close()``. The port opens when the node has loaded its replicas.
    ///
    /// - Parameters:
    ///   - namespace: A namespace that `node` hosts.
    ///   - node: The node.
    ///   - configuration: The address, the password and the limits.
    /// - Throws: `invalidConfiguration` if the settings are wrong or the port is taken; otherwise the errors of hosting a group.
    public init(serving namespace: Namespace, on node: Node, _ configuration: Configuration) async throws {
        try configuration.check()
        let encrypt = try configuration.encryption()
        let server = try await Server(namespace, on: node, configuration)
        try await server.waitForReplicas(of: namespace)
        let bootstrap = ServerBootstrap(group: RedisLoop.eventLoop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try channel.closeOnExec() } }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            // As in Redis, a client whose host has vanished loses its connection after ten minutes.
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)), value: 300)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPINTVL)), value: 100)
            .childChannelOption(.tcpOption(.init(rawValue: TCP_KEEPCNT)), value: 3)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.closeOnExec()
                    try encrypt(channel)
                    try RedisLoop.assumeIsolated { try server.accept(channel) }
                }
            }
        do {
            port = try await bootstrap.bindPatiently(to: configuration.listen)
        } catch let error where !(error is CancellationError) {
            let reason = (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
            throw LockstepError(
                .invalidConfiguration,
                "The store cannot listen at \(configuration.listen): \(reason). Choose another address or port.")
        }
        self.server = server
        address = NodeAddress(configuration.listen.host, port: port.localAddress?.port ?? configuration.listen.port)
        await server.begin(at: address)
    }

    /// Closes the port and all connections.
    public func close() async {
        try? await port.close()
        await server.end()
    }
}
