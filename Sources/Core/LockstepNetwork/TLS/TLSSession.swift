#if TLS
    import NIOCore
    import NIOSSL
    import Synchronization

    /// The TLS state of one connection. Any thread may use it, so a poller encrypts and decrypts without waking a second thread.
    ///
    /// Records must reach the socket in the order in which they were made. So the session keeps ciphertext until it has been sent or
    /// taken, and lets no thread send while the connection's thread has taken some that is not in the socket yet.
    final class TLSSession: Sendable {
        enum Role { case client, server }

        private struct State {
            let channel: MemoryChannel
            /// The number of ciphertext buffers that were taken and have not been reported as written.
            var takenCount = 0
        }

        private let state: Mutex<State>

        init(_ context: NIOSSLContext, as role: Role) throws {
            let handler =
                switch role {
                case .client: try NIOSSLClientHandler(context: context, serverHostname: nil)
                case .server: NIOSSLServerHandler(context: context)
                }
            state = Mutex(State(channel: try MemoryChannel(handler)))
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
                sender.noteWritten()
                output = receiver.take { $0.decrypt(bytes) }
                if let error = output.error { throw error }
                swap(&sender, &receiver)
            }
            return (client, server)
        }

        deinit { state.withLock { $0.channel.dismantle() } }

        /// False once the peer has closed the session, or has sent bytes that are not valid.
        var isOpen: Bool { state.withLock { !$0.channel.isClosed } }

        var peerCertificate: PeerCertificate? {
            // The lookup fails only if the session has lost its handler. The peer then has no identity.
            state.withLock { try? $0.channel.pipeline.syncOperations.nioSSL_peerCertificate() }
                .map(PeerCertificate.init)
        }

        // MARK: - The connection's thread

        /// Runs an operation, and takes all output. The caller reports ciphertext with ``noteWritten()`` when it is in the socket.
        func take(after operation: (MemoryChannel) -> Void) -> MemoryChannel.Output {
            state.withLock { state in
                operation(state.channel)
                if state.channel.output.ciphertext != nil { state.takenCount += 1 }
                defer { state.channel.output = MemoryChannel.Output() }
                return state.channel.output
            }
        }

        func noteWritten() { state.withLock { $0.takenCount -= 1 } }

        // MARK: - Other threads

        /// Encrypts the bytes and writes them, unless the connection's thread is at work.
        ///
        /// - Returns: False if the connection's thread must flush: bytes are left in the buffer, or as ciphertext in the session.
        func send(_ bytes: inout ByteBuffer, by write: (inout ByteBuffer) -> Void) -> Bool {
            state.withLockIfAvailable { state in
                guard state.takenCount == 0 else { return false }
                state.channel.encrypt(bytes)
                bytes.clear()
                guard var ciphertext = state.channel.output.ciphertext.take() else { return true }
                write(&ciphertext)
                if ciphertext.readableBytes > 0 { state.channel.output.ciphertext = ciphertext }
                return ciphertext.readableBytes == 0
            } ?? false
        }

        /// Replaces bytes from the socket with the plaintext of the records that they complete.
        func decrypt(_ bytes: inout ByteBuffer) {
            state.withLock { state in
                state.channel.decrypt(bytes)
                bytes.clear()
                if var plaintext = state.channel.output.plaintext.take() { bytes.writeBuffer(&plaintext) }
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
