import Lockstep
import LockstepNetwork
import Logging
import Synchronization

/// The threads with which one incarnation of a node serves its mirror, and calls its witness.
final class PrimaryService: MirrorService {
    private let node: MirroredNode
    private let keeper: FenceKeeper
    private let shared: MirrorFeed.Shared
    private let wakes = Mutex<[PollWake]>([])
    private let isStopped = Atomic(false)

    init(_ node: MirroredNode) throws {
        keeper = try FenceKeeper(node, at: now())
        nonisolated(unsafe) let feed = try MirrorFeed(node, keeper, node.acceptChannels())
        self.node = node
        shared = feed.shared
        // A thread of its own, so that a mirror that reads old logs from this node's disk cannot delay the lease.
        if case .witness(let address) = node.policy {
            let configuration = node.configuration
            let credentials = try ChannelCredentials(
                name: configuration.name, cluster: configuration.cluster, key: configuration.key,
                security: configuration.fabric.security ?? .tls(), logger: node.logger)
            nonisolated(unsafe) let caller = try WitnessCaller(at: address, for: node, keeper, Channels(credentials))
            try start("lockstep-fence", waking: caller.channels.wake) { try caller.turn() }
        }
        try start("lockstep-mirror", waking: feed.channels.wake) { try feed.turn() }
    }

    /// - Parameter turn: Throws only if the node's log has ended, which ends the node too.
    private func start(_ name: String, waking wake: PollWake, _ turn: @escaping @Sendable () throws -> Void) throws {
        wakes.withLock { $0.append(wake) }
        _ = try BlockingThread(name: name) { [self] in
            do {
                while !isStopped.load(ordering: .relaxed) { try turn() }
            } catch {
                // The node's log has ended, and the node reports that error itself.
            }
        }
    }

    var status: NodeStatus.Mirror {
        var status = NodeStatus.Mirror(policy: node.policy)
        let contact = shared.contact.withLock(\.self)
        status.isConnected = contact.isConnected
        status.lagSeconds = Double(contact.lagNanoseconds(at: now())) / 1e9
        if contact.isConnected {
            status.lagBytes = contact.lag.bytes
            status.obstacle = contact.lag.obstacle
        } else {
            status.lagBytes = contact.lag.bytes + node.bytesWritten - contact.bytesWritten
            status.obstacle =
                keeper.record.mirror == nil ? "No mirror has followed this node yet." : "The mirror is not connected."
        }
        keeper.describe(in: &status, at: now())
        return status
    }

    func stop() {
        isStopped.store(true, ordering: .relaxed)
        for wake in wakes.withLock(\.self) { wake.wake() }
    }
}
