import Lockstep
@_spi(Services) import LockstepNetwork
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// The monitoring port of a node.
final class HTTPPort: MonitoringPort {
    /// Serves the monitoring ports of this process and nothing else, so that their clients delay no connection between members.
    private static let thread = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private static let connectionsMax = 64
    /// The time that a client has for sending its request and reading the answer.
    private static let lifetime = TimeAmount.seconds(10)

    private typealias Client = (channel: any Channel, exchange: HTTPExchange)

    /// The open connections, oldest first.
    private final class Clients: Sendable {
        let list: NIOLoopBoundBox<[Client]> = .makeBoxSendingValue([], eventLoop: HTTPPort.thread.next())
        /// The length of the list, for other threads.
        let count = Atomic<Int>(0)

        func change<Value>(_ body: (inout [Client]) -> Value) -> Value {
            defer { count.store(list.value.count, ordering: .relaxed) }
            return body(&list.value)
        }
    }

    let address: NodeAddress
    private let port: any Channel
    private let open: Clients

    init(at address: NodeAddress, _ respond: @escaping HTTPResponder) async throws {
        let open = Clients()
        self.open = open
        let bootstrap = ServerBootstrap(group: Self.thread)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
        do {
            (port, self.address) = try await bootstrap.listen(at: address) { channel in
                try ConnectionBudget.shared.admit(channel)
                let exchange = HTTPExchange(respond)
                Self.admit((channel, exchange), among: open)
                try channel.pipeline.syncOperations.configureHTTPServerPipeline()
                try channel.pipeline.syncOperations.addHandler(exchange)
            }
        } catch let error where !(error is CancellationError) {
            throw LockstepError(
                .invalidConfiguration,
                "This node cannot listen at \(address): \(error). Choose another address or port for `monitoring`.")
        }
    }

    var connections: (count: Int, limit: Int) { (open.count.load(ordering: .relaxed), Self.connectionsMax) }

    func close() { port.close(promise: nil) }

    /// Closes the oldest idle connection at the limit, so that idle ones cannot end a health check; without one, the oldest.
    private static func admit(_ client: Client, among open: Clients) {
        if open.list.value.count >= connectionsMax {
            let index = open.list.value.firstIndex { !$0.exchange.isComplete } ?? 0
            open.change { $0.remove(at: index) }.channel.close(promise: nil)
        }
        open.change { $0.append(client) }
        let channel = client.channel
        let alarm = channel.eventLoop.scheduleTask(in: lifetime) { channel.close(promise: nil) }
        channel.closeFuture.whenComplete { _ in
            alarm.cancel()
            open.change { $0.removeAll { $0.channel === channel } }
        }
    }
}
