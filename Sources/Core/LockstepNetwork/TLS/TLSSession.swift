#if TLS
    import NIOCore
    import NIOSSL
    import Synchronization

    /// The TLS state of one connection. It needs no event loop, so it stays with a socket that SwiftNIO has handed over.
    final class TLSSession: Sendable {
        enum Role { case client, server }

        private let channel: Mutex<MemoryChannel>

        init(_ context: NIOSSLContext, as role: Role) throws {
            let handler =
                switch role {
                case .client: try NIOSSLClientHandler(context: context, serverHostname: nil)
                case .server: NIOSSLServerHandler(context: context)
                }
            channel = Mutex(try MemoryChannel(handler))
        }

        /// Returns two sessions that have shaken hands with each other, in memory.
        static func connectedPair(_ context: NIOSSLContext) throws -> (client: TLSSession, server: TLSSession) {
            let client = try TLSSession(context, as: .client)
            let server = try TLSSession(context, as: .server)
            _ = server.take { $0.activate() }
            var sender = client
            var receiver = server
            var output = client.take { $0.activate() }
            while let bytes = output.ciphertext {
                output = receiver.take { $0.decrypt(bytes) }
                if let error = output.error { throw error }
                swap(&sender, &receiver)
            }
            return (client, server)
        }

        deinit { channel.withLock { $0.dismantle() } }

        /// False once the peer has closed the session, or has sent bytes that are not valid.
        var isOpen: Bool { channel.withLock { !$0.isClosed } }

        var peerCertificate: PeerCertificate? {
            // The lookup fails only if the session has lost its handler. The peer then has no identity.
            channel.withLock { try? $0.pipeline.syncOperations.nioSSL_peerCertificate() }
                .map(PeerCertificate.init)
        }

        /// Runs an operation, and takes its output. The caller must send the ciphertext before that of a later operation.
        func take(after operation: (MemoryChannel) -> Void) -> MemoryChannel.Output {
            channel.withLock { channel in
                operation(channel)
                return exchange(&channel.output, with: MemoryChannel.Output())
            }
        }
    }

    extension MemoryChannel {
        func encrypt(_ plaintext: ByteBuffer) { pipeline.syncOperations.writeAndFlush(NIOAny(plaintext), promise: nil) }

        func decrypt(_ ciphertext: ByteBuffer) {
            pipeline.syncOperations.fireChannelRead(NIOAny(ciphertext))
            pipeline.syncOperations.fireChannelReadComplete()
        }
    }
#endif
