import LockstepFabric
import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

/// One incarnation of a node: its resources while it is a member, and how it leaves, because it is told to or because
/// its poller is stuck.
final class Incarnation: Sendable {
    let membership: Membership
    let registry: GroupRegistry
    let logger: Logger
    let survey = GroupSurvey()
    let deleter: GroupDeleter
    let denialKeeper: DenialKeeper
    let hosting: HostingProgress
    private let cluster: String
    private let watchdogs = Mutex<[Watchdog]>([])
    /// Nil if the node has no memory limit.
    let memoryWatch: MemoryWatch?
    let clientServer = Mutex<ClientServer?>(nil)
    let mirrorService = Mutex<(any MirrorService)?>(nil)
    /// The monitor of the node, which keeps this incarnation.
    let monitor = Mutex(NodeMonitor.Reference())
    /// The reason why the node has left without the poller.
    private let abandonment = Mutex<LockstepError?>(nil)
    /// Answered when leaving no longer has to wait for the poller.
    private let end = PendingReply(onCancel: .waitsOn)

    private init(_ membership: Membership, _ registry: GroupRegistry, cluster: String, _ logger: Logger) {
        self.membership = membership
        self.registry = registry
        self.cluster = cluster
        self.logger = logger
        memoryWatch = MemoryWatch(limitBytes: membership.configuration.memoryLimitBytes, registry)
        let catalogue = CatalogueFeed(registry.pollers)
        deleter = GroupDeleter(registry: registry, catalogue: catalogue, configuration: membership.configuration)
        denialKeeper = DenialKeeper(registry: registry, catalogue: catalogue, configuration: membership.configuration)
        hosting = HostingProgress(registry, catalogue, startTimeout: membership.configuration.joinTimeout)
        // These tasks throw only when the node is out of its cluster, or about to be.
        Task { [deleter] in try? await deleter.run() }
        Task { [hosting] in try? await hosting.run() }
        Task { try? await Rebalancer(pollers: registry.pollers, catalogue: catalogue).run() }
        Task { catalogue.end(because: await membership.waitForEnd()) }
    }

    /// Joins the cluster, with new resources.
    ///
    /// - Parameters:
    ///   - feed: The view feed of the node's earlier incarnations, if it had any.
    ///   - retained: The things that those incarnations have left.
    static func join(
        _ configuration: NodeConfiguration, feed: ViewFeed? = nil, retained: RetainedState = RetainedState(),
        logger: Logger,
        progress: (@Sendable (JoinProgress) -> Void)? = nil
    ) async throws
        -> Incarnation
    {
        let deadline = JoinDeadline(configuration)
        var log: NodeLog?
        if let path = configuration.dataDirectory {
            log = try await NodeLog.open(LocalDisk(path), for: configuration, logger: logger)
        }
        let server = JoinStatusServer(configuration, logger: logger)
        if log != nil { server.start() }
        defer { server.stop() }
        var founding = Founding(votes: log?.votes ?? []) {
            server.note($0)
            progress?($0)
        }
        while true {
            do {
                if !configuration.seeds.isEmpty { founding.voters = try retained.voters ?? log?.recordedVoters() }
                return try await joinOnce(configuration, log, retained, feed, founding, deadline: deadline, logger)
            } catch is Rendezvous.TryAgain {
                logger.debug("joining again")
            } catch {
                await log?.close()
                throw error
            }
        }
    }

    private static func joinOnce(
        _ configuration: NodeConfiguration, _ log: NodeLog?, _ retained: RetainedState, _ feed: ViewFeed?,
        _ founding: Founding,
        deadline: JoinDeadline,
        _ logger: Logger
    ) async throws -> Incarnation {
        let resources = try NodeResources(configuration, log: log, retained: retained)
        let membership = try await Membership.join(
            configuration, resources, feed: feed, founding: founding, deadline: deadline, logger: logger)
        log?.onFailure(membership.giveUp)
        let registry = GroupRegistry(
            pollers: resources.pollers, region: resources.region, catalogueQueue: resources.catalogueQueue,
            calls: resources.calls, view: { membership.view }, hasLeft: { membership.feed.hasEnded },
            mayRejoin: { configuration.rejoin == .automatically && !membership.feed.hasEnded },
            configuration: configuration, logger: logger
        )
        let incarnation = Incarnation(membership, registry, cluster: configuration.cluster, logger)
        do {
            try incarnation.watch(stallTimeout: configuration.stallTimeout)
            if let server = configuration.mirror?.module.server as? any MirrorServer,
                let node = MirroredNode(incarnation)
            {
                let service = try server.serve(node)
                incarnation.mirrorService.withLock { $0 = service }
            }
        } catch {
            await incarnation.leave(because: error as? LockstepError ?? .hasLeft)
            throw error
        }
        incarnation.serveClients(configuration)
        return incarnation
    }

    private func watch(stallTimeout: Duration) throws(LockstepError) {
        try memoryWatch?.start()
        for poller in registry.pollers.all {
            let watchdog = try Watchdog(poller.progress, limit: stallTimeout) { [self] step, duration in
                judge(step, of: poller, after: duration, limit: stallTimeout)
            }
            watchdogs.withLock { $0.append(watchdog) }
        }
    }

    /// Starts serving clients, which call groups without being members.
    private func serveClients(_ configuration: NodeConfiguration) {
        let authority = ClientAuthority(
            isRevoked: denialKeeper.isRevoked,
            noteUse: denialKeeper.noteUse,
            answer: { [weak self] in await self?.answer($0, of: $1) },
            beginBackup: { [weak self] author in
                guard let self else { return nil }
                return BackupSource(self, for: author).answer
            })
        do {
            let server = try ClientServer(
                configuration, registry, authority, membership.views, majority: membership.majority.stream,
                comingIn: membership.rendezvous.network?.endpoint.clients, logger: logger)
            clientServer.withLock { $0 = server }
        } catch {
            logger.warning("clients cannot call this node", metadata: ["reason": "\(error)"])
        }
    }

    private func stopServing(isOrderly: Bool = true) { clientServer.withLock { $0 }?.stop(isOrderly: isOrderly) }

    private func stopWatching() {
        watchdogs.withLock(\.self).forEach { $0.stop() }
        memoryWatch?.stop()
        mirrorService.withLock { $0.take() }?.stop()
    }

    func status(hashingState: Bool = false) async throws -> NodeStatus {
        var status = try await registry.status(
            ofCluster: cluster, membership.changes, rdma: membership.rdmaCounts, silent: membership.silentMembers,
            hashingState: hashingState,
            link: { membership.inbox.link(to: $0.incarnation) })
        status.voters = membership.voters
        status.hearsMajority = await membership.asking == nil
        status.mirror = mirrorService.withLock(\.self)?.status
        return status
    }

    /// Lets a durable group go on without the holders that it waits for.
    func acceptLoss(in group: String) async throws {
        logger.warning("an operator accepts the loss of updates", metadata: ["group": "\(group)"])
        try await registry.send(.durable(group: group, .acceptLoss), by: (AdminCommand.timeout / 2).deadline)
    }

    /// The reason why the node is out of its cluster, if it was not asked to leave.
    var failure: LockstepError? {
        get async {
            let ending = await membership.waitForEnd()
            return abandonment.withLock(\.self) ?? (ending.code == .notMember ? nil : ending)
        }
    }

    /// Refuses new updates, and waits until the calls in flight are answered, including those of clients.
    func finishCalls(within timeout: Duration) async {
        let deadline = timeout.deadline
        func wait(until isDone: () -> Bool) async {
            while !isDone(), !membership.ended.isAnswered, now() < deadline {
                await sleepUnlessCancelled(for: .milliseconds(1))
            }
        }
        let channels = registry.hosted
        let clients = clientServer.withLock { $0 }?.drain()
        for channel in channels where channel.actorType != nil {
            channel.queue.changeAdmission { $0.isLeaving = true }
            await wait { !channel.queue.isBeingWritten }
        }
        for call in channels.flatMap(\.queue.callsInFlight)
            + (registry.calls.replies + channels.flatMap(\.forwarding.replies)).map(InFlight.reply)
        {
            await wait { call.isAnswered }
        }
        await wait { clients?.isAnswered ?? true }
    }

    /// Leaves, unless it is out already, and waits until the poller has ended every group. Nothing happens the second
    /// time.
    func leave(because error: LockstepError = LockstepError.hasLeft) async {
        stopServing()
        await membership.leave()
        if let log = registry.pollers.log, await membership.ending?.code == .notMember {
            // The durable groups write their last snapshots.
            await registry.pollers.retained.waitForCaptures(until: log.configuration.leaveTimeout.deadline) {
                log.ending != nil
            }
        }
        registry.pollers.runInOrder({ $0.stop(because: error) }, then: { [end] in end.succeed(()) })
        // The reply never fails, and ignores a cancellation.
        try? await end.value(as: Void.self)
        registry.leave(because: error)
        stopWatching()
        await registry.pollers.log?.close()
    }

    /// Decides whether this node stays while a poller is stalled in a step. Callers still fail at their deadlines.
    ///
    /// - Returns: False if this node has left because of the stall.
    private func judge(
        _ step: PollerProgress.Snapshot, of poller: Poller, after duration: Duration, limit: Duration
    ) -> Bool {
        let channels = registry.hosted.filter { $0.queue.poller === poller }
        let channel = channels.first { $0.groupIndex == step.groupIndex }
        if channel != nil { registry.pollers.stalls.note(duration) }
        for channel in channels { channel.queue.expire(at: now(), Self.isBusy) }
        // An update in the log has ended before. A node that left because of it could never start again.
        guard duration >= limit, !step.isReplaying else { return true }
        let kind = channel?.method(step.method)?.kind
        let isUpdate = kind == .update || channel?.options.execution == .dedicatedThread
        let verdict = StallVerdict(
            after: duration, limit: limit,
            others: channel.map { channel in
                channel.queue.replicas.filter { $0.incarnation != registry.view.me.incarnation }
                    .map { registry.pollers.stalls.stall(of: $0.incarnation) }
            },
            isAhead: isUpdate && channel?.queue.isCanary == true, isOwn: kind == .query || kind == .direct)
        guard verdict == .stays else {
            abandon(step, after: duration)
            return false
        }
        // Logged once in each period of `limit`.
        if duration.nanoseconds % limit.nanoseconds < limit.nanoseconds / Int64(StallCount.looks) {
            logger.error(
                "\(kind == .query ? "a query" : "an update") takes long; this node stays, because no other replica has shown that it is at fault",
                metadata: ["in": "\(registry.name(of: step))", "for": "\(duration)", "bytes": "\(step.size)"])
        }
        return true
    }

    private static let isBusy = LockstepError(
        .notExecuted,
        """
        The call did not run: this node was busy with another update until the deadline. The node's log names that \
        update when it ends.
        """)

    private func abandon(_ stuck: PollerProgress.Snapshot, after duration: Duration) {
        let work = registry.name(of: stuck)
        logger.critical("this node leaves: its thread is stuck", metadata: ["in": "\(work)", "for": "\(duration)"])
        let error = LockstepError(
            .notMember,
            """
            This node has left its cluster, because its thread was stuck in \(work) for \(duration). Split that work \
            or host the group with `.dedicatedThread`, and restart the node.
            """
        )
        abandon(because: error)
    }

    /// Leaves without the poller, which may never come back.
    func abandon(because error: LockstepError) {
        abandonment.withLock { $0 = error }
        registry.pollers.holds.revoke()
        // Before calls fail: a client must not repeat the query that blocks this node at another member.
        stopServing(isOrderly: false)
        for channel in registry.leave(because: error) { channel.queue.abandon(because: error) }
        registry.catalogueQueue.abandon(because: error)
        registry.calls.end(because: error)
        registry.pollers.log?.end(because: error)
        registry.pollers.run { $0.stop(because: error) }
        end.succeed(())
        stopWatching()
        Task { [membership] in await membership.leave(isAbrupt: true) }
    }
}

extension GroupRegistry {
    /// Describes a poller's current work in words.
    fileprivate func name(of snapshot: PollerProgress.Snapshot) -> String {
        guard let groupIndex = snapshot.groupIndex else { return "a task that runs on it" }
        guard let channel = hosted.first(where: { $0.groupIndex == groupIndex }) else {
            return "a group that is not hosted yet"
        }
        guard snapshot.method != 0 else { return "the group \"\(channel.group)\"" }
        let method = channel.method(snapshot.method)?.name ?? ActorSchema.text(ofNumber: snapshot.method)
        return "the method \"\(method)\" of the group \"\(channel.group)\""
    }
}
