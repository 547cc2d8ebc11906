#if TLS
    import NIOCore

    /// Passes the bytes of a connection through its ``TLSSession``, on the connection's thread.
    final class TLSHandler: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias InboundOut = ByteBuffer
        typealias OutboundIn = ByteBuffer
        typealias OutboundOut = ByteBuffer

        let session: TLSSession

        init(_ session: TLSSession) { self.session = session }

        func channelActive(context: ChannelHandlerContext) {
            context.fireChannelActive()
            pass(session.take { $0.activate() }, to: context)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            pass(session.take { $0.decrypt(unwrapInboundIn(data)) }, to: context)
        }

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            var output = session.take { $0.encrypt(unwrapOutboundIn(data)) }
            queue(output.ciphertext.take(), in: context, promise: promise)
            report(output, to: context)
        }

        /// Tells the peer that the session ends, and does not wait for its answer.
        func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
            queue(session.take { $0.close(mode: mode, promise: nil) }.ciphertext, in: context)
            context.flush()
            context.close(mode: mode, promise: promise)
        }

        /// The flush comes last, because SwiftNIO reads later bytes inside a flush that fails.
        private func pass(_ output: MemoryChannel.Output, to context: ChannelHandlerContext) {
            queue(output.ciphertext, in: context)
            report(output, to: context)
            if output.ciphertext != nil { context.flush() }
        }

        private func report(_ output: MemoryChannel.Output, to context: ChannelHandlerContext) {
            if let handshake = output.handshake { context.fireUserInboundEventTriggered(handshake) }
            if let plaintext = output.plaintext { context.fireChannelRead(wrapInboundOut(plaintext)) }
            if let error = output.error { context.fireErrorCaught(error) }
            if !session.isOpen { close(context: context, mode: .all, promise: nil) }
        }

        private func queue(
            _ ciphertext: ByteBuffer?, in context: ChannelHandlerContext, promise: EventLoopPromise<Void>? = nil
        ) {
            guard let ciphertext else {
                // An empty write keeps the promise behind the earlier writes.
                if promise != nil { context.write(wrapOutboundOut(ByteBuffer()), promise: promise) }
                return
            }
            context.write(wrapOutboundOut(ciphertext), promise: promise)
        }
    }

    extension ChannelPipeline {
        /// The TLS session of the connection; nil if it is plain. Call it on the connection's thread.
        /// The lookup fails only if the pipeline has no such handler.
        var tlsSession: TLSSession? { try? syncOperations.handler(type: TLSHandler.self).session }
    }
#endif
