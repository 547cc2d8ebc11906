import LockstepFabric
import LockstepLog
import LockstepNetwork
import LockstepProtocol
import Logging
import Synchronization

/// Serves the mirrors of nodes. `LockstepMirror` has the server, and puts it into a node's ``Mirroring``.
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
    package let policy: Mirroring.Policy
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

    /// The durable groups of the cluster, as one member sees them at one moment.
    package struct Survey: Sendable {
        /// The groups that run, or that a member may still host.
        package var expected: Set<String>
        /// The groups of which this member has every entry that has run anywhere.
        package var held: [String: HeldLog] = [:]
        package let deleted: Set<DeletedHistory>
    }

    /// Reads the ends of the logs on the pollers. The result is nil if the other members may have gone on without this one.
    package func survey(then done: @escaping @Sendable (Survey?) -> Void) {
        let pollers = incarnation.registry.pollers
        let manifest = manifest
        guard let (catalogue, view) = incarnation.deleter.catalogue.latest, pollers.lease.holds else {
            return done(nil)
        }
        let origins = catalogue.durableOrigins
        let awaited = catalogue.complete.contains(view.me.incarnation) ? [] : Array(manifest.groups.keys)
        // A new group that waits for the other members to host it has no entries.
        let begun = Set(origins.keys).union(awaited).filter { name in
            let agreedOrigin = origins[name] ?? 0
            let storedOrigin = manifest.groups[name]?.stored.vote.origin ?? 0
            return agreedOrigin != 0 || storedOrigin != 0
        }
        let survey = Survey(
            expected: begun,
            deleted: Set(catalogue.deletions.histories + (manifest.deleted ?? [])))
        let state = Mutex((survey: survey, pollersLeft: pollers.all.count))
        for poller in pollers.all {
            poller.run { loop in
                var held: [String: HeldLog] = [:]
                for case let engine? in loop.shards.value.engines {
                    let name = engine.value.group.name
                    held[name] = origins[name].flatMap { engine.value.heldLog(of: $0) }
                }
                let isCurrent = poller.lease.holds
                let whole = state.withLock { state in
                    if isCurrent { state.survey.held.merge(held) { $1 } }
                    state.pollersLeft -= 1
                    return state.pollersLeft == 0 ? state.survey : nil
                }
                if let whole { done(whole) }
            }
        }
    }
}

/// The log of a group on one of its holders.
package struct HeldLog: Sendable {
    package let origin: UInt64
    /// The index up to which no recovery takes entries back.
    package let committed: UInt64
    /// The index of the last entry. No later entry has run on any member.
    package let end: UInt64
    fileprivate let session: LogSession

    /// True once the replica was given up. The entries after ``committed`` may be void then.
    package var hasEnded: Bool { session.hasEnded }

    package var reader: HistoryReader { session.log.sharingReader }

    /// Returns the index from which the entries have no known damage.
    package func firstTrustedIndex(of history: GroupHistory) -> UInt64? { session.log.firstTrustedIndex(of: history) }

    /// Lets the replica replace its damaged history by a new snapshot.
    package func noteDamage(_ error: LogError) { session.log.noteDamage(error) }

    /// Passes each further record to a closure, on the poller; nil ends that.
    package func observe(_ observer: (@Sendable (LogRecord) -> Void)?) {
        session.observer.withLock { $0 = observer.map(LogSession.Observer.init) }
    }

    package func isOfOneSession(with other: HeldLog) -> Bool { session === other.session }
}

extension ShardEngine {
    /// Returns the log if this member is a holder in a view that is not wedged, which is the condition of a leased query too.
    fileprivate func heldLog(of origin: UInt64) -> HeldLog? {
        guard !hasFailed, backlog == nil, let durable, let session = durable.session, let holders = durable.holders,
            let active = active?.place, active.value.mayChange, holders & 1 << UInt64(active.value.part.layout.me) != 0
        else { return nil }
        return HeldLog(origin: origin, committed: durable.committed, end: durable.open.end.index, session: session)
    }
}
