import LockstepControlPlane
import LockstepFabric
import Logging
import NIOCore
import NIOPosix

/// Connections to other hosts, made with SwiftNIO.
package final class TCPNetwork: StreamNetwork {
    package init() {}

    package func credentials(
        _ files: FabricChoice.Certificate.Files, of node: NodeIdentity, logger: Logger
    ) throws(LockstepError) -> any StreamCredentials {
        #if TLS
            return try TLSCredentials(files, of: node, logger: logger)
        #else
            throw LockstepError(
                .invalidConfiguration,
                """
                This program was built without TLS, which protects connections between hosts. Add the trait where \
                Package.swift names the package: `.package(url: …, from: …, traits: ["TLS"])`. Or ask for `.plaintext` by \
                name, as in `.auto(.plaintext)`, on all nodes and their clients, for a network that only trusted hosts \
                can reach.
                """
            )
        #endif
    }

    package func listen(
        at address: NodeAddress, _ security: StreamSecurity, limits: StreamLimits, logger: Logger,
        take: @escaping @Sendable (IncomingStream) -> Bool
    ) async throws -> any StreamPort {
        try await TCPPort(at: address, security, limits: limits, logger: logger, take: take)
    }

    package func memory(
        size: Int, isCalled: Bool, pollers: (peer: Int, own: Int)
    ) throws(FabricError) -> any StreamMemory {
        try TCPMemory(size: size, isCalled: isCalled, pollers: pollers)
    }

    package func connect(
        to address: NodeAddress, for purpose: StreamPurpose, node: String?, _ security: StreamSecurity,
        limits: StreamLimits, filter: ConnectionFilter?
    ) throws(RendezvousError) -> any StreamSocket {
        let socket = try TCPSocket()
        socket.purpose = purpose
        socket.takeOverIfOfClient()
        _ = socket.send([purpose.rawValue], numbers: [])
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        ClientBootstrap(group: loop)
            .resolver(NameLookup(address, on: loop))
            .connectTimeout(.nanoseconds(ControlLimit.silenceNanoseconds))
            .channelOption(.autoRead, value: false)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let cut: @Sendable () async -> Void = { [handover = socket.handover] in
                        // Closing fails only if the channel is closed already.
                        try? await channel.close()
                        handover.abort()
                    }
                    guard filter?(address, cut) ?? true else { throw ChannelError.eof }
                    socket.noteAttempt(on: channel)
                    try channel.closeOnExec()
                    try Self.prepare(channel, to: address, node, security, socket)
                }
            }
            .connect(host: address.host, port: address.port)
            .whenComplete { result in
                switch result {
                case .success(let channel):
                    socket.enforce(limits.limit(for: purpose), on: channel)
                    // With TLS the socket begins when the gate opens.
                    if security.isPlain { socket.begin(on: channel) }
                case .failure: socket.end()
                }
            }
        return socket
    }

    private static func prepare(
        _ channel: any Channel, to address: NodeAddress, _ node: String?, _ security: StreamSecurity,
        _ socket: TCPSocket
    ) throws {
        try channel.setConnectionOptions()
        let whom = "node at \(address)"
        #if TLS
            if let credentials = security.certificate {
                let gate = try TLSGate(as: .client, credentials, whom: whom, expecting: node) { names in
                    socket.note(names: names)
                    socket.begin(on: channel)
                } onProblem: { [weak socket] in
                    socket?.end(because: $0)
                }
                try gate.install(on: channel)
            }
        #endif
        let handler = MessageHandler(socket) { [weak socket] in socket?.end(because: "The \(whom) \($0)") }
        try channel.pipeline.syncOperations.addHandler(handler)
    }
}

extension StreamSecurity {
    /// True if bytes are sent unencrypted.
    var isPlain: Bool { if case .plaintext = self { true } else { false } }

    #if TLS
        /// The node's certificate and key; nil without TLS.
        var certificate: TLSCredentials? {
            if case .tls(let credentials) = self { credentials.current as? TLSCredentials } else { nil }
        }
    #endif
}
