import Logging
import Synchronization

/// Answers `lockstep status` for a node that is not a member yet.
final class JoinStatusServer: Sendable {
    private let progress: Mutex<JoinProgress>
    private let server = Mutex<HostServer?>(nil)
    private let mayStart = Atomic<Bool>(true)
    private let address: String
    private let logger: Logger

    init(_ configuration: NodeConfiguration, logger: Logger) {
        progress = Mutex(JoinProgress(present: [configuration.name], expected: configuration.expecting, missing: []))
        address = StatusAddress(cluster: configuration.cluster, node: configuration.name).joining
        self.logger = logger
    }

    /// Listens until ``stop()``. Nothing happens the second time.
    func start() {
        guard mayStart.exchange(false, ordering: .relaxed) else { return }
        let service = HostServer.Service(at: address) { [self] socket in
            await StatusMessage.send(WireWriter.bytes(ofPlain: progress.withLock(\.self)), to: socket)
        }
        do {
            try server.withLock { $0 = try HostServer([service]) }
        } catch {
            logger.warning("`lockstep status` cannot ask this node while it joins", metadata: ["reason": "\(error)"])
        }
    }

    /// Records the progress, and starts the server if the members keep the node out, because that can take minutes.
    func note(_ next: JoinProgress) {
        progress.withLock { $0 = next }
        if next.keptOut != nil { start() }
    }

    func stop() { server.withLock { $0.take() }?.stop() }
}

extension JoinProgress {
    /// Asks a node of this host and user; nil unless it is kept out, or joins with a data directory. It blocks.
    package init?(at address: StatusAddress) {
        let bytes = StatusMessage.ask(at: address.joining)
        // An answer is cut short if the node ends meanwhile. That node is not joining any more.
        guard !bytes.isEmpty, let progress = try? WireReader.value(in: bytes) as JoinProgress else { return nil }
        self = progress
    }
}
