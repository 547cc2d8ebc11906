import Distributed
@_spi(Services) @_spi(RawGroups) import LockstepEngine
import LockstepFabric
import LockstepLog
import LockstepNetwork
import Logging
import Synchronization

/// This process as a member of a cluster: it hosts replicas and calls groups.
///
/// ```swift
/// let node = try await Node.join(NodeConfiguration(cluster: "warehouse", name: "a", expecting: 3))
/// let inventory = try await node.host("inventory") { Inventory(actorSystem: $0) }
/// try await inventory.receive(5, of: "bolt")
/// await node.leave()
/// ```
///
/// A node stays a member until ``leave()``, or until its process ends, whether or not it is still referenced.
///
/// With the product `LockstepServiceLifecycle` it runs as a `NodeService`: in a `ServiceGroup` it stays until the group shuts down, and
/// leaves then.
public final class Node: Sendable {
    /// Resolves references to the groups that this node hosts.
    public let actorSystem: LockstepSystem
    /// The configuration that the node joined with.
    public var configuration: NodeConfiguration { lifecycle.configuration }
    let lifecycle: NodeLifecycle

    private init(_ lifecycle: NodeLifecycle) {
        self.lifecycle = lifecycle
        actorSystem = LockstepSystem(lifecycle.incarnation.registry)
    }

    /// The node's membership in the cluster. A node that rejoins after an exclusion has a new one.
    public var membership: Membership { lifecycle.incarnation.membership }

    /// Finds the other nodes of the cluster and forms the first view with them.
    ///
    /// The call returns on all nodes when all have arrived. If the task is cancelled, the others go on waiting. Nodes
    /// that restart with durable groups need not all arrive: see ``NodeConfiguration/expecting``.
    ///
    /// - Parameters:
    ///   - configuration: The cluster's name, this node's, and how many are expected.
    ///   - logger: Receives membership events; exclusions and returns are warnings. A slow handler does not delay the node.
    ///   - progress: Called when the nodes that this one waits for change. It runs on the joining thread, and must not block.
    /// - Throws: ``LockstepError``, whose message says how to mend it, or `CancellationError`.
    public static func join(
        _ configuration: NodeConfiguration,
        logger: Logger = Logger(label: "lockstep", factory: { _ in SwiftLogNoOpLogHandler() }),
        progress: (@Sendable (JoinProgress) -> Void)? = nil
    ) async throws -> Node {
        try configuration.check()
        let configuration = try LogReplay.requested.get() == nil ? configuration : .alone(named: configuration.name)
        let logger = LogRelay.relaying(to: logger)
        let monitor = NodeMonitor(configuration)
        try await monitor.start()
        do {
            // Weak, because the monitor keeps the incarnation, which keeps this closure.
            let incarnation = try await Incarnation.join(configuration, logger: logger) { [weak monitor] in
                monitor?.note($0)
                progress?($0)
            }
            return Node(NodeLifecycle(configuration, incarnation, monitor, logger: logger))
        } catch {
            monitor.stop()
            throw error
        }
    }

    /// The views of the cluster, beginning with the current one; each caller gets a sequence of its own.
    public var views: AsyncStream<ClusterView> { membership.views }

    /// Makes this node's replica of a group, and returns the handle to call the group.
    ///
    /// Every member but witnesses hosts the group, in any order; calls wait until all of them do. The instance that
    /// `make` returns belongs to the group alone: keep no reference to it.
    ///
    /// Host all groups before you await a call of any of them. A node that joins a running cluster then gets all its replicas in
    /// one view change.
    ///
    /// - Parameters:
    ///   - group: The group's name.
    ///   - placement: Which of the nodes that host the group have replicas; the same on all of them.
    ///   - options: How this node takes part.
    ///   - make: Makes the replica.
    /// - Throws: ``LockstepError``, such as ``LockstepError/Code/schemaMismatch`` if another member hosts the group
    ///   with other methods.
    public func host<Replica: ReplicatedActor>(
        _ group: GroupID, placement: ReplicaPlacement = .everyone, options: GroupOptions = GroupOptions(),
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Handle where Replica.Effect == Never {
        try await host(group, placement: placement, options: options, performing: { _, _ in }, make)
    }

    /// Makes this node's replica of a group whose updates leave effects to be done outside.
    ///
    /// ```swift
    /// let shop = try await node.host("shop", performing: { mail, id in try await mailer.send(mail, key: "\(id)") }) {
    ///     Shop(actorSystem: $0)
    /// }
    /// ```
    ///
    /// - Parameters:
    ///   - group: The group's name.
    ///   - placement: Which of the nodes that host the group have replicas; the same on all of them.
    ///   - options: How this node takes part.
    ///   - perform: Performs an effect on one member, and runs again if it throws. The ID is the same each time.
    ///   - make: Makes the replica.
    public func host<Replica: ReplicatedActor>(
        _ group: GroupID, placement: ReplicaPlacement = .everyone, options: GroupOptions = GroupOptions(),
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Handle {
        try group.check()
        try check(options, placement)
        if let replay = try LogReplay.requested.get() { return try await replay.host(group, on: self, options, make) }
        return Replica.Handle(
            Group(try await hostUntilDeleted(group) { try await $0.host(group, options, placement, perform, make) })
        )
    }

    /// Throws the ``LockstepError/Code/schemaMismatch`` with which `host` would refuse this node's log of a group.
    package func checkRelease<Replica: ReplicatedActor>(
        of group: GroupID, _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws {
        try await lifecycle.incarnation.registry.checkRelease(of: group, make)
    }

    /// Takes part in a group whose messages are bytes. Every member does, with the same order; messages wait until all
    /// of them do.
    ///
    /// - Parameters:
    ///   - group: The group's name.
    ///   - order: Whether messages come in one total order, or as soon as they arrive.
    ///   - placement: Which of the nodes that host the group receive; the same on all of them.
    ///   - options: The size of this node's ring, and whether it sends.
    ///   - make: Creates the receiver, on the poller's thread, which it never leaves.
    /// - Throws: ``LockstepError``.
    @_spi(RawGroups)
    public func hostRaw<Receiver: RawReceiver>(
        _ group: GroupID, order: RawOrder = .total, placement: ReplicaPlacement = .everyone,
        options: GroupOptions = GroupOptions(),
        _ make: @escaping @Sendable () -> Receiver
    ) async throws -> RawGroup<Receiver> {
        try group.check()
        try check(options, placement)
        guard options.execution == .inline else {
            throw LockstepError(
                .invalidConfiguration, "The receiver of a raw group runs on the poller: host it with `.inline`."
            )
        }
        guard options.durability == .inMemory else {
            throw LockstepError(
                .invalidConfiguration, "A raw group has no state, and cannot be durable. Host a replicated actor.")
        }
        return RawGroup(
            try await hostUntilDeleted(group) { try await $0.hostRaw(group, order, options, placement, make) })
    }

    private func check(_ options: GroupOptions, _ placement: ReplicaPlacement) throws(LockstepError) {
        try options.check()
        try placement.check()
        guard !options.shrinksBelowMajority || configuration.seeds.isEmpty else {
            throw LockstepError(
                .invalidConfiguration,
                "`shrinksBelowMajority` is set, and only a group of one host can shrink. Leave it out on a node with `seeds`."
            )
        }
    }

    /// Runs tasks on this node's first poller: they send without a hop to another thread, and never run at the same
    /// time as that poller's replicas. A task that computes for long delays every group of that poller.
    ///
    /// ```swift
    /// Task(executorPreference: node.executor) { try await ticks.post(byteCount: 8) { … } }
    /// ```
    ///
    /// Where a node has several pollers, ``executor(for:)`` returns the executor of a group's poller. If the node joins again
    /// after an exclusion, the tasks move to its new poller.
    public var executor: any TaskExecutor { executor(on: \.first) }

    /// Runs tasks on the poller of a group that this node hosts; on the first, if it does not host it.
    public func executor(for group: GroupID) -> any TaskExecutor { executor { $0.poller(of: group) } }

    private func executor(on choose: @escaping @Sendable (Pollers) -> Poller) -> any TaskExecutor {
        PollerTasks(choose(lifecycle.incarnation.registry.pollers)) { [weak lifecycle] in
            lifecycle.map { choose($0.incarnation.registry.pollers) }
        }
    }

    /// The status of this node and of the groups that it hosts. `lockstep status` prints it for all nodes of this host.
    ///
    /// Reading it waits up to a second for a replica, or a thread of the node, that is busy.
    ///
    /// - Throws: ``LockstepError/Code/notMember`` after the node has left.
    public var status: NodeStatus { get async throws { try await lifecycle.incarnation.status() } }

    /// The time for which there may have been a view without this node; zero while there is certainly none.
    ///
    /// The other members repeatedly promise not to go on without this node for a while: see ``Consistency/leased``,
    /// also for its assumptions about clocks. In a change of views no member promises anything, until some heartbeats
    /// after it: a value below ``NodeConfiguration/failureTimeout`` is no sign of trouble.
    public var timeSinceLeaseExpired: Duration { .nanoseconds(lifecycle.incarnation.registry.pollers.lease.age) }

    /// The bytes of memory that a service may take for requests and replies; nil if the node has no memory limit.
    ///
    /// The node samples its memory ten times a second, and assumes that its limit is four fifths of its container.
    public var freeContainerBytes: Int? { lifecycle.incarnation.registry.freeContainerBytes }

    /// A value that a library keeps with this node until the node leaves: one of each type, made when it is first asked
    /// for.
    ///
    /// ```swift
    /// extension Node {
    ///     func shop() async throws -> Shop.Handle {
    ///         try await nodeLocal { try await $0.host("shop") { Shop(actorSystem: $0) } }
    ///     }
    /// }
    /// ```
    ///
    /// - Throws: The error that `make` throws; the next call tries again.
    public func nodeLocal<Value: Sendable>(
        _ make: @escaping @Sendable (Node) async throws -> Value
    ) async throws -> Value {
        try await lifecycle.nodeLocals.value { [self] in
            let value = try await make(self)
            let starter: LocalStarter = { _ = try await $0.nodeLocal(make) }
            lifecycle.nodeLocals.starters.withLock { $0.append(starter) }
            return value
        }
    }

    /// Makes a value of ``nodeLocal(_:)`` on another node.
    package typealias LocalStarter = @Sendable (Node) async throws -> Void

    /// The starters with which a test cluster gives this node's successor the same values.
    package var localStarters: [LocalStarter] { lifecycle.nodeLocals.starters.withLock { $0 } }

    /// Lets a worker end its work before this node begins to leave.
    public func beforeLeaving(waitFor worker: any LeaveAware) { lifecycle.nodeLocals.add(worker) }

    /// The node's logger, for messages that belong in the node's own log.
    public var logger: Logger { lifecycle.incarnation.logger }

    /// True once the node has left its cluster for good. A task that retries should end then.
    public var hasLeft: Bool { membership.feed.hasEnded }

    /// The durable groups that have begun, as far as the data directory or the cluster shows them. It needs no call of any group.
    @_spi(Services)
    public var begunDurableGroups: Set<String> {
        let incarnation = lifecycle.incarnation
        let stored = incarnation.registry.pollers.log?.store.manifest.groups ?? [:]
        var names = Set(stored.filter { $0.value.stored.vote.origin != 0 }.keys)
        if let (catalogue, _) = incarnation.deleter.catalogue.latest {
            for (name, origin) in catalogue.durableOrigins where origin != 0 { names.insert(name) }
        }
        return names
    }

    /// Begins to accept channels for this node's present incarnation.
    ///
    /// A node has one listener for channels, so only one service of a node may call this. The pipelines do.
    public func acceptChannels() throws -> sending Channels {
        let incarnation = lifecycle.incarnation
        let configuration = configuration
        let credentials = ChannelCredentials(
            identity: NodeIdentity(cluster: configuration.cluster, name: configuration.name),
            key: try configuration.key.load(), caller: nil, logger: incarnation.logger)
        return try Channels(
            credentials, at: incarnation.membership.view.me.channelAddress,
            onThisHost: configuration.fabric.sharesMemory,
            comingIn: incarnation.membership.rendezvous.network?.endpoint.channels)
    }

    /// Returns the offset of zeroed memory in this node's region. The offset is the same on all nodes that allocate the
    /// same sizes in the same order.
    package func allocate(_ byteCount: Int) throws -> Int { try lifecycle.incarnation.registry.allocate(byteCount) }

    /// Runs a measurement on the poller, which does nothing else meanwhile.
    package func runOnPoller<Value: Sendable>(
        _ body: @escaping @Sendable (any Fabric, ClusterView) -> Value
    ) async throws -> Value {
        let registry = lifecycle.incarnation.registry
        return try await registry.on(registry.pollers.first) { loop in loop.withFabric(body) }
    }

    /// Hands over this node's state, answers the calls in flight, and leaves the cluster. Nothing happens the second time.
    ///
    /// The hand-over lasts as long as a transfer makes progress. After it, new updates throw ``LockstepError/Code/notMember``,
    /// and the calls in flight have a fifth of ``NodeConfiguration/leaveTimeout`` to be answered.
    public func leave() async { await lifecycle.leave() }

    /// Leaves as ``leave()`` does, but returns after `timeout` at the latest.
    ///
    /// At that deadline the node stops as if it had crashed: the outcome of its calls is unknown, state that exists only in its
    /// memory is lost, and ``run()`` throws.
    public func leave(within timeout: Duration) async { await lifecycle.leave(within: timeout) }

    /// Stays until the task is cancelled, the node leaves or its service group shuts down, and leaves within
    /// ``NodeConfiguration/leaveTimeout``.
    ///
    /// Call this after hosting the groups of the release: a group that the node still lacks a second later counts as dropped,
    /// and no longer keeps the node from being ready.
    ///
    /// The node leaves on `SIGTERM` too, unless other code in the process handles that signal. A program that ends with
    /// this call then exits with code 0, even as the first process of a container, which the signal would not end. A
    /// second signal ends the process at once.
    ///
    /// - Throws: ``LockstepError`` if the node is out though it was not asked to leave: ``LockstepError/Code/excluded``
    ///   if the others went on without it and it may not rejoin, or ``LockstepError/Code/notMember`` if its own thread was stuck or
    ///   the time to leave ran out.
    public func run() async throws { try await run { stay in await stay() } }

    /// Runs as ``run()`` does. `supervise` must await its argument, and may cancel that to make the node leave.
    package func run(supervise: (_ stay: @escaping @Sendable () async -> Void) async -> Void) async throws {
        lifecycle.incarnation.hosting.noteRunning()
        let termination = Termination.ofThisProcess()
        let stay = { @Sendable [membership] in
            await withTaskGroup(of: Void.self) { group in
                group.addTask { for await _ in membership.views {} }
                if let termination { group.addTask { for await _ in termination.prefix(1) {} } }
                await group.next()
                group.cancelAll()
            }
        }
        await supervise(stay)
        await leave(within: configuration.leaveTimeout)
        guard let failure = await lifecycle.incarnation.failure else { return }
        // A node that would have joined again has ended only because it was asked to.
        let wasRejoining = failure.code == .excluded && !failure.isFinal
        if !wasRejoining { throw failure }
    }
}

extension Node: GroupHost {}

extension Node {
    /// Runs a test's `body` while this node's log writes nothing, as if its disk were slow.
    package nonisolated(nonsending) func withPausedDisk<Value>(_ body: nonisolated(nonsending) () async throws -> Value)
        async rethrows -> Value
    {
        let log = lifecycle.incarnation.registry.pollers.log
        log?.holdWrites()
        defer { log?.releaseWrites() }
        return try await body()
    }
}

extension Node {
    /// The time with which this node stamps updates: that of its host, unless the clocks of most members disagree.
    public var presentTime: Timestamp {
        Timestamp(nanoseconds: lifecycle.incarnation.registry.pollers.clock.nanoseconds)
    }
}
