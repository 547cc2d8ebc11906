import Lockstep
import NIOCore
import NIOPosix

/// The monitoring port of a node.
final class HTTPPort: StreamPort {
    /// Serves the monitoring ports of this process and nothing else, so that their clients delay no connection between members.
    private static let thread = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private static let connectionsMax = 64
    /// The time that a client has for sending its request and reading the answer.
    private static let lifetime = TimeAmount.seconds(10)

    let address: NodeAddress
    private let port: any Channel

    init(at address: NodeAddress, _ respond: @escaping HTTPResponder) async throws {
        let open = NIOLoopBoundBox.makeBoxSendingValue([any Channel](), eventLoop: Self.thread.next())
        let bootstrap = ServerBootstrap(group: Self.thread)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try channel.closeOnExec() } }
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.closeOnExec()
                    Self.limit(channel, among: open)
                    try channel.pipeline.syncOperations.addHandler(HTTPExchange(respond))
                }
            }
        do {
            port = try await TCPPort.bind(bootstrap, to: address)
            self.address = NodeAddress(address.host, port: port.localAddress?.port ?? address.port)
        } catch let error where !(error is CancellationError) {
            throw LockstepError(
                .invalidConfiguration,
                "This node cannot listen at \(address): \(error). Choose another address or port for `monitoring`.")
        }
    }

    func close() { port.close(promise: nil) }

    /// Closes the oldest connection at the limit, so that idle ones cannot keep a health check out.
    private static func limit(_ channel: any Channel, among open: NIOLoopBoundBox<[any Channel]>) {
        if open.value.count >= connectionsMax { open.value.removeFirst().close(promise: nil) }
        open.value.append(channel)
        let alarm = channel.eventLoop.scheduleTask(in: lifetime) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in
            alarm.cancel()
            open.value.removeAll { $0 === channel }
        }
    }
}
