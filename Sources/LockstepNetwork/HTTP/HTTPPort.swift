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

    private typealias Client = (channel: any Channel, exchange: HTTPExchange)

    let address: NodeAddress
    private let port: any Channel

    init(at address: NodeAddress, _ respond: @escaping HTTPResponder) async throws {
        let open = NIOLoopBoundBox.makeBoxSendingValue([Client](), eventLoop: Self.thread.next())
        let bootstrap = ServerBootstrap(group: Self.thread)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in channel.eventLoop.makeCompletedFuture { try channel.closeOnExec() } }
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.closeOnExec()
                    let exchange = HTTPExchange(respond)
                    Self.admit((channel, exchange), among: open)
                    try channel.pipeline.syncOperations.addHandler(exchange)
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

    /// Closes the oldest idle connection at the limit, so that idle ones cannot end a health check; without one, the oldest.
    private static func admit(_ client: Client, among open: NIOLoopBoundBox<[Client]>) {
        if open.value.count >= connectionsMax {
            let index = open.value.firstIndex { !$0.exchange.isComplete } ?? 0
            open.value.remove(at: index).channel.close(promise: nil)
        }
        open.value.append(client)
        let channel = client.channel
        let alarm = channel.eventLoop.scheduleTask(in: lifetime) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in
            alarm.cancel()
            open.value.removeAll { $0.channel === channel }
        }
    }
}
