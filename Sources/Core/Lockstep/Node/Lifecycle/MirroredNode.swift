import LockstepFabric
import LockstepLog
import LockstepNetwork
import LockstepProtocol
import Logging
import Synchronization

/// Serves the mirrors of nodes. `LockstepMirror` has the server, and puts it into a node's `NodeConfiguration.mirror`.
package protocol MirrorServer: Sendable {
    func serve(_ node: MirroredNode) throws -> any MirrorService
}

/// The work that one incarnation of a node does for its mirror.
package protocol MirrorService: Sendable {
    var status: NodeStatus.Mirror { get }

    /// Ends the work. It does not block.
    func stop()
}

/// The parts of one incarnation of a node that `LockstepMirror` needs: its logs, its fence and its port.
package struct MirroredNode: Sendable {
    package let policy: NodeConfiguration.Mirroring.Policy
    private let incarnation: Incarnation
    private let log: NodeLog
    private let fence: Fence

    /// Nil if the node has no mirror, or hosts nothing.
    init?(_ incarnation: Incarnation) {
        guard let log = incarnation.registry.pollers.log, let fence = log.fence,
            let policy = log.configuration.mirror?.policy,
            log.configuration.role.hosts
        else { return nil }
        self.incarnation = incarnation
        self.log = log
        self.fence = fence
        self.policy = policy
    }

    package var logger: Logger { log.logger }
    package var configuration: NodeConfiguration { log.configuration }
    package var view: ClusterView { incarnation.membership.view }
    package var manifest: Manifest { log.store.manifest }
    /// The bytes that this incarnation has written to its log.
    package var bytesWritten: Int { log.bytesWritten.load(ordering: .relaxed) }

    /// Begins to accept the channels of a mirror.
    package func acceptChannels() throws -> sending Channels {
        var address = view.me.channelAddress
        address.isForMirror = true
        return try Channels(
            ChannelCredentials(
                name: configuration.name, cluster: configuration.cluster, key: configuration.key, security: nil,
                logger: logger),
            at: address, onThisHost: configuration.fabric.sharesMemory,
            comingIn: incarnation.membership.rendezvous.network?.endpoint.mirrors)
    }

    // MARK: - The fence

    /// Lets the durable groups run until a time on the monotonic clock. One thread at a time may call it.
    ///
    /// - Parameter refusal: The error for new calls; nil lets them wait.
    package func setFence(until end: Int64, refusal: LockstepError?) {
        // In this order, so that a poller that has found the fence closed is woken.
        let wasClosed = fence.end.exchange(end, ordering: .sequentiallyConsistent) <= now()
        let former = fence.refusal.withLock { exchange(&$0, with: refusal) }
        guard wasClosed || former != nil || refusal != nil else { return }
        for channel in incarnation.registry.hosted where channel.options.durability != .inMemory {
            channel.queue.changeAdmission { $0.fence = refusal }
            if now() < end { channel.queue.mark() }
        }
    }

    /// Changes the manifest, and blocks until the change is durable.
    package func change(_ body: @escaping @Sendable (inout Manifest) -> Void) throws {
        try log.start()
        try BlockingThread.wait { done in log.write({ try $0.change(body) }, then: done) }
    }

    /// Takes the node out of its cluster, because the mirror was promoted.
    package func endAsSuperseded() { log.fail(LockstepError(LogError.superseded(log.store.disk.path))) }

    /// Runs `answer`, and then takes the node out of its cluster. The calling thread waits meanwhile.
    ///
    /// `answer` runs on the thread that writes the log. So the node records no further vote or entry, and a node that joins after the
    /// answer cannot commit anything.
    package func endAsSuperseded(after answer: @escaping @Sendable () -> Void) throws {
        try change { _ in
            answer()
            endAsSuperseded()
        }
    }

    // MARK: - The logs

    package func survey(then done: @escaping @Sendable (LogSurvey?) -> Void) {
        incarnation.surveyLogs(in: log, then: done)
    }
}
