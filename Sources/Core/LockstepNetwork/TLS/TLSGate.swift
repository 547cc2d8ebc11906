#if TLS
    import LockstepControlPlane
    import NIOCore
    import NIOTLS

    /// The handler after TLS in a connection's pipeline. It lets nothing through before the other side has shown that
    /// it is a node of this cluster, and says why if it is not.
    final class TLSGate: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        typealias InboundOut = ByteBuffer

        private let role: TLSSession.Role
        private let session: TLSSession
        private let credentials: TLSCredentials
        /// The description of the other side in error messages.
        private let whom: String
        /// The name of the node that was called; nil if it is unknown, or if the connection is incoming.
        private let expected: String?
        private var onOpen: ((_ names: Set<String>) -> Void)?
        private let onProblem: (_ sentence: String) -> Void
        private var isOpen = false
        private var limit: Scheduled<Void>?

        /// Begins a TLS session.
        ///
        /// - Parameters:
        ///   - onOpen: Called with the names that the other side's certificate is for.
        ///   - onProblem: Called with the description of a problem that an operator must fix.
        init(
            as role: TLSSession.Role, _ credentials: TLSCredentials, whom: String, expecting expected: String?,
            onOpen: @escaping (_ names: Set<String>) -> Void, onProblem: @escaping (_ sentence: String) -> Void
        ) throws {
            session = try TLSSession(credentials.context, as: role)
            self.credentials = credentials
            self.role = role
            self.whom = whom
            self.expected = expected
            self.onOpen = onOpen
            self.onProblem = onProblem
        }

        /// Adds the session's handler to a connection, and the gate behind it.
        func install(on channel: any Channel) throws {
            try channel.pipeline.syncOperations.addHandlers(TLSHandler(session), self)
        }

        func channelActive(context: ChannelHandlerContext) {
            // A peer that stays silent is disconnected.
            let channel = context.channel
            limit = context.eventLoop.scheduleTask(in: .nanoseconds(ControlLimit.silenceNanoseconds)) {
                channel.close(promise: nil)
            }
            context.fireChannelActive()
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            if case TLSUserEvent.handshakeCompleted? = event as? TLSUserEvent { look(context) }
            context.fireUserInboundEventTriggered(event)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            if isOpen { context.fireChannelRead(data) }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) {
            if let problem = credentials.problem(error, of: session.peerCertificate, whom: whom) { onProblem(problem) }
            context.fireErrorCaught(error)
        }

        func channelInactive(context: ChannelHandlerContext) {
            limit?.cancel()
            onOpen = nil
            context.fireChannelInactive()
        }

        private func look(_ context: ChannelHandlerContext) {
            limit?.cancel()
            guard let onOpen, let peer = session.peerCertificate else { return context.close(promise: nil) }
            self.onOpen = nil
            if let problem = credentials.problem(of: peer, expecting: expected, whom: whom) {
                onProblem(problem)
                return context.close(promise: nil)
            }
            // Otherwise a client on the path could pass the handshake of the key on to a member, and take the connection over.
            if role == .client, peer.isOfClient {
                onProblem("The \(whom) has the certificate of a client. Give it one from `lockstep certificate node`.")
                return context.close(promise: nil)
            }
            isOpen = true
            onOpen(Set(peer.identities.filter { $0.cluster == credentials.node.cluster }.map(\.name)))
        }
    }
#endif
