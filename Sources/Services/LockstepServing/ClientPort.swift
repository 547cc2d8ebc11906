@_spi(Services) import Lockstep
import Logging
import NIOCore

/// A port for the clients of another system, which is open only while its node serves.
///
/// In an outage the socket itself is closed, so that a load balancer that only tries to connect notices the outage too.
package final class ClientPort: Sendable {
    /// The time in which the requests that have begun get their errors, when an outage closes the port.
    package static let answerTime = Duration.seconds(1)

    /// The address at which the port listens.
    package let address: NodeAddress
    private let keeper: Task<Void, Never>

    /// Opens the port.
    ///
    /// - Parameters:
    ///   - system: The name of the system whose clients connect, such as `Redis`.
    ///   - accept: Runs on the event loop for each new connection.
    ///   - dismiss: Closes all connections at the start of an outage, whose reason it receives.
    package init(
        _ configuration: PortConfiguration, for system: String, of node: Node, on loop: any EventLoop,
        accept: @escaping @Sendable (any Channel) throws -> Void, dismiss: @escaping @Sendable (String) async -> Void
    ) async throws {
        let watch = OutageWatch(node)
        watch.noteClients(0, of: system)
        let listen = try configuration.listening(for: node, on: loop) { channel in
            watch.noteClients(1, of: system)
            channel.closeFuture.whenComplete { _ in watch.noteClients(-1, of: system) }
            try accept(channel)
        }
        let (first, address) = try await listen(configuration.listen)
        self.address = address
        keeper = Task { await ClientPort.keep(first, at: address, of: node, listen, dismiss) }
    }

    /// Closes the port for good. Its connections stay open.
    package func close() async {
        keeper.cancel()
        await keeper.value
    }

    /// Closes and opens the port until the task is cancelled or the node has ended, and leaves the port closed.
    private static func keep(
        _ first: any Channel, at address: NodeAddress, of node: Node, _ listen: PortConfiguration.Listen,
        _ dismiss: @Sendable (String) async -> Void
    ) async {
        var watch = OutageWatch(node)
        var socket = first
        while true {
            // The waits throw only if the task is cancelled, and closing fails only if the socket is closed already.
            let outage = try? await watch.waitForOutage()
            try? await socket.close()
            guard let outage else { return }
            watch.notePort(address, isClosed: true)
            defer { watch.notePort(address, isClosed: false) }
            node.logger.warning(
                "a port and its connections are closed until this node serves again",
                metadata: ["port": "\(address)", "reason": "\(outage)"])
            await dismiss(outage)
            guard let next = try? await reopen(address, of: node, &watch, listen) else { return }
            socket = next
            node.logger.notice("a port is open again", metadata: ["port": "\(address)"])
        }
    }

    /// Opens the port when the node serves again; nil if the node has ended.
    private static func reopen(
        _ address: NodeAddress, of node: Node, _ watch: inout OutageWatch, _ listen: PortConfiguration.Listen
    ) async throws -> (any Channel)? {
        while try await watch.waitForReturn() {
            try Task.checkCancellation()
            do {
                return try await listen(address).0
            } catch let error as LockstepError {
                node.logger.error("a port cannot be opened again yet", metadata: ["reason": "\(error.message)"])
                try await Task.sleep(for: .seconds(1))
            }
        }
        return nil
    }
}
