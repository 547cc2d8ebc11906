#if TLS
    import Dispatch
    import NIOCore
    import NIOTLS

    /// A channel without a socket or a thread. Its handlers run on the caller's thread, and it collects their output.
    ///
    /// It is not thread-safe: its owner holds a lock around each use. SwiftNIO's `EmbeddedChannel` is bound to one thread.
    final class MemoryChannel: Channel, ChannelCore, @unchecked Sendable {
        struct Output {
            /// The bytes for the peer.
            var ciphertext: ByteBuffer?
            /// The bytes from the peer.
            var plaintext: ByteBuffer?
            var handshake: TLSUserEvent?
            var error: (any Error)?
        }

        var output = Output()
        private(set) var isActive = false
        /// True once a handler has closed the channel in both directions.
        private(set) var isClosed = false
        let eventLoop: any EventLoop = InlineLoop()
        private(set) lazy var pipeline = ChannelPipeline(channel: self)
        private lazy var end = eventLoop.makePromise(of: Void.self)

        init(_ handler: any ChannelHandler) throws {
            try pipeline.syncOperations.addHandlers(handler, HandshakeObserver(self))
        }

        func activate() {
            guard !isActive else { return }
            isActive = true
            pipeline.fireChannelActive()
        }

        /// Removes the handlers, which would keep the channel alive.
        func dismantle() {
            removeHandlers(pipeline: pipeline)
            end.succeed()
        }

        // MARK: - The ends of the pipeline

        func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
            output.ciphertext.setOrWriteImmutableBuffer(unwrapData(data))
            promise?.succeed()
        }

        func channelRead0(_ data: NIOAny) { output.plaintext.setOrWriteImmutableBuffer(unwrapData(data)) }

        func errorCaught0(error: any Error) { output.error = output.error ?? error }

        func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
            if mode == .all { isClosed = true }
            promise?.succeed()
        }

        // MARK: - The operations of a socket

        var allocator: ByteBufferAllocator { ByteBufferAllocator() }
        var closeFuture: EventLoopFuture<Void> { end.futureResult }
        var localAddress: SocketAddress? { nil }
        var remoteAddress: SocketAddress? { nil }
        var parent: (any Channel)? { nil }
        var isWritable: Bool { true }
        var _channelCore: any ChannelCore { self }
        private var unsupported: ChannelError { .operationUnsupported }

        func flush0() {}
        func read0() {}
        func localAddress0() throws -> SocketAddress { throw unsupported }
        func remoteAddress0() throws -> SocketAddress { throw unsupported }
        func register0(promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
        func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
        func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
        func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }

        func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
            eventLoop.makeFailedFuture(unsupported)
        }

        func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
            eventLoop.makeFailedFuture(unsupported)
        }
    }

    /// Records the end of the handshake, since a pipeline does not pass events on to its channel.
    private final class HandshakeObserver: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let channel: MemoryChannel

        init(_ channel: MemoryChannel) { self.channel = channel }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            if let event = event as? TLSUserEvent, case .handshakeCompleted = event { channel.output.handshake = event }
        }
    }

    /// Runs each task at once, on the caller's thread. It has no timers: TLS sets one only to wait for the peer's close.
    private final class InlineLoop: EventLoop {
        var inEventLoop: Bool { true }
        var now: NIODeadline { .now() }

        func execute(_ task: @escaping @Sendable () -> Void) { task() }

        func scheduleTask<T>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
            let promise = makePromise(of: T.self)
            promise.fail(EventLoopError.unsupportedOperation)
            return Scheduled(promise: promise) {}
        }

        func scheduleTask<T>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
            scheduleTask(deadline: now + delay, task)
        }

        func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
            queue.async { callback(nil) }
        }
    }
#endif
