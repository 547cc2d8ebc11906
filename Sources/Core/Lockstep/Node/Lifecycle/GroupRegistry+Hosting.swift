import CLockstep
@_spi(RawGroups) @_spi(Services) import LockstepEngine
import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

// How a node comes to have a replica of a group.
extension GroupRegistry {
    /// Makes a replica of an actor, and returns the channel of its group.
    package func host<Replica: ReplicatedActor>(
        _ group: GroupID, _ options: GroupOptions, _ placement: ReplicaPlacement,
        _ perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> CallChannel {
        let schema = Replica.cachedSchema
        guard options.keyedStorage == .memory else {
            throw LockstepError(
                .invalidConfiguration,
                "`keyedStorage` is set, and \"\(group)\" has no shards. Host it with `shards:`, or use a `StoredMap`.")
        }
        let options = options.adapted(to: schema)
        let channel = try reserve(
            group, schema: schema, of: Replica.self, options: options, placement: placement,
            isClientAware: Replica.self is any ClientAware.Type)
        logPartialTypes(of: channel)
        let thread =
            options.execution == .dedicatedThread
            ? DedicatedThread(backlogMax: options.backlogBytes) { channel.mark() } : nil
        try await publish(channel) {
            let first = try self.make(channel.queue, thread, channel.schema, make)
            let log = try await openLog(of: channel, first) {
                try self.make(channel.queue, thread, channel.schema, make)
            }
            var logger = logger
            logger[metadataKey: "group"] = "\(group)"
            warnOfNestedCollections(in: first, logger)
            var worker = EffectWorker(
                group: group, queue: channel.queue, registry: self, attemptsMax: options.effectAttemptsMax,
                wantsResults: Replica.self is any ResultAware.Type,
                logger: logger
            ) { [scope = references.scope] effect, id in
                try await perform(try scope.value(in: effect), id)
            }
            worker.concurrency = options.effectConcurrency
            worker.failsCrashedEffects = options.failsCrashedEffects
            worker.crashes = pollers.log.map {
                EffectCrashes(of: group, on: $0.store.disk, build: options.build ?? lockstep_build_id())
            }
            let replica: @Sendable () -> ActorRunner = { [self, logger, worker] in
                let poller = channel.queue.poller
                let driver = EffectDriver(
                    queue: channel.queue, worker: worker, tasks: pollers.executor(of: poller),
                    loggedArguments: channel.loggedArguments)
                // The progress of a dedicated thread is not watched.
                let progress = thread == nil ? poller.progress : PollerProgress()
                return ActorRunner(
                    first, channel.queue, driver, options: options, progress: progress, logger: logger,
                    crashNote: log?.crashNote,
                    evidence: options.savesEvidence ? EvidenceFile(of: group, configuration) : nil
                ) {
                    try self.make(channel.queue, thread, channel.schema, make)
                }
            }
            if let log {
                let past = PastReplicas(
                    log, replayedActor(of: channel, make), memoryLimitBytes: memoryLimitBytes.load(ordering: .relaxed))
                channel.past.withLock { $0 = past }
            }
            try await open(channel, thread, log, replica)
        }
        return channel
    }

    /// Logs the types of an actor that releases cannot compare in full, unless another group of that actor has done so.
    private func logPartialTypes(of channel: CallChannel) {
        let types = channel.schema.local.partialTypes
        guard !types.isEmpty, !hosted.contains(where: { $0.typeName == channel.typeName }) else { return }
        logger.notice(
            "some types are described only in part, so a release that changes the rest is not refused",
            metadata: [
                "group": "\(channel.group)", "unchecked": "\(types.joined(separator: "; "))",
                "fix": "mark these types with @Wire, or let `init(from:)` accept zero and empty values",
            ])
    }

    /// Logs the sets and dictionaries of an actor that the macro cannot see, once for each type of actor.
    private func warnOfNestedCollections<Replica: ReplicatedActor>(in actor: Replica, _ logger: Logger) {
        guard checkedActors.withLock({ $0.insert(ObjectIdentifier(Replica.self)).inserted }) else { return }
        let places = NestedCollections.places(in: actor)
        guard !places.isEmpty else { return }
        logger.warning(
            "a nested `Set` or `Dictionary` has another order on each replica, and the macro cannot check its use",
            metadata: [
                "found": "\(places.joined(separator: "; "))",
                "fix": "sort it before an update uses its order, or use `ReplicatedSet` or `ReplicatedMap`",
            ])
    }

    /// Makes a receiver, and returns the channel of its group.
    package func hostRaw<Receiver: RawReceiver>(
        _ group: GroupID, _ order: RawOrder, _ options: GroupOptions, _ placement: ReplicaPlacement,
        _ make: @escaping @Sendable () -> Receiver
    ) async throws -> CallChannel {
        let schema = ActorSchema(type: "raw bytes, order of \(order)", methods: [])
        let channel = try reserve(group, schema: schema, of: nil, options: options, placement: placement)
        try await publish(channel) {
            try await channel.open(delivery: order == .total ? .total : .senders) { RawReplica(make()).makeFeatures() }
        }
        return channel
    }

    /// Opens a group whose replica runs on a dedicated thread, or on the poller if there is none.
    private func open(
        _ channel: CallChannel, _ thread: DedicatedThread?, _ log: GroupLog?,
        _ replica: @escaping @Sendable () -> ActorRunner
    ) async throws {
        try thread?.start()
        do {
            try await channel.open {
                let runner: any RunnerHost =
                    if let thread { ThreadedReplica(thread, channel.queue.bulk, replica) } else { replica() }
                guard let log else { return runner.makeFeatures() }
                return DurableReplica(runner, log, channel.queue).makeFeatures()
            }
        } catch {
            thread?.end()
            throw error
        }
    }

    /// Checks the stored history of a group, and returns its log; nil for a group in memory.
    private func openLog<Replica: ReplicatedActor>(
        of channel: CallChannel, _ first: Replica, makeAnother: @escaping @Sendable () throws -> Replica
    ) async throws -> GroupLog? {
        let group = channel.group
        guard channel.options.durability != .inMemory else {
            guard let history = pollers.log?.store.manifest.groups[group.name], history.end.index > 0 else {
                return nil
            }
            throw LockstepError(
                .invalidConfiguration,
                "The data directory has a log of \"\(group)\". Host it with `durability: .everyMember`, or give the group in memory another name."
            )
        }
        guard let node = pollers.log else {
            throw LockstepError(
                .invalidConfiguration,
                "The group \"\(group)\" is durable, and this node has no `dataDirectory`. Set it in the node's configuration."
            )
        }
        let state = first.inIsolationOfItsMaker(InstanceState<Replica>.capture(of:))
        let wasDecoded = node.decodedGroups.withLock { $0.remove(group) != nil }
        let log = try await NodeLog.read(within: node.loadTimeout) {
            let log = try GroupLog(
                group, channel.schema, build: channel.options.build ?? lockstep_build_id(), channel.options.snapshots,
                signing: channel.options.signing, in: node
            ) {
                if !wasDecoded { try InstanceState<Replica>.read($0.open(), into: makeAnother()) }
            }
            try log.begin(with: LoggedState(.init(updates: 0, level: channel.schema.level, view: nil), state))
            return log
        }
        try await checkStateOfOtherRelease(in: log)
        node[group] = log
        log.startSigning()
        if channel.options.hasDatabase(for: channel.schema) {
            log.startScrubbing()
        } else {
            log.keepsKeysInMemory.store(channel.schema.keyedMaps != nil, ordering: .relaxed)
        }
        return log
    }

    /// Throws if another release has written a history of a group that this release cannot load. It hosts and writes nothing.
    func checkRelease<Replica: ReplicatedActor>(
        of group: GroupID, _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws {
        guard let node = pollers.log, let stored = node.store.manifest.groups[group.name]?.stored else { return }
        let schema = Replica.cachedSchema
        guard let former = stored.schema, former != schema else { return }
        _ = try await NodeLog.read(within: node.loadTimeout) {
            var reader = node.store.reader(of: group.name, sharingReads: GroupLog.pause)
            var check = ReleaseCheck(CallCheck(schema, after: [former]), of: group, against: stored)
            return try check.verify(&reader, for: lockstep_build_id()) {
                try InstanceState<Replica>.read($0.open(), into: make(LockstepSystem(self, hosting: group)))
            }
        }
        _ = node.decodedGroups.withLock { $0.insert(group) }
    }

    /// Returns the means to make replicas of an actor that run only logs.
    func replayedActor<Replica: ReplicatedActor>(
        of channel: CallChannel, _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) -> ReplayedActor {
        ReplayedActor(group: channel.group, schema: channel.schema) {
            [self, queue = channel.queue, schema = channel.schema] thread in
            let worker = EffectWorker(
                group: queue.group, queue: queue, registry: self, attemptsMax: nil, logger: logger
            ) { _, _ in }
            let driver = EffectDriver(queue: queue, worker: worker, tasks: pollers.executor(of: queue.poller))
            let instance: @Sendable () throws -> Replica = { try self.make(queue, thread, schema, make) }
            return ActorRunner(
                try instance(), queue, driver, options: GroupOptions(), progress: PollerProgress(), logger: logger,
                make: instance)
        }
    }

    /// Makes an instance with an actor system of its own.
    private func make<Replica: ReplicatedActor>(
        _ queue: SendQueue, _ thread: DedicatedThread?, _ schema: ActorSchema,
        _ make: (LockstepSystem) throws -> Replica
    ) throws -> Replica {
        let group = queue.group
        let system = LockstepSystem(
            self, hosting: group, on: queue.poller, in: thread, publishingTo: queue,
            referencing: schema.local.references)
        let replica = try make(system)
        guard replica.actorSystem === system, system.hasHosted else { throw Self.madeElsewhere(group) }
        return replica
    }

    /// Makes a reserved group callable once it is open, or undoes the reservation.
    private func publish(_ channel: CallChannel, _ open: () async throws -> Void) async throws {
        let group = channel.group
        pollers.waitLimits.beginHosting()
        defer { pollers.waitLimits.endHosting() }
        do {
            try await open()
        } catch {
            channel.close(because: Self.notHosted(group))
            pollers.log?[group] = nil
            release(group)
            throw error
        }
        publish(channel)
        logger.debug("hosting", metadata: ["group": "\(group)"])
    }

    private static func notHosted(_ group: GroupID) -> LockstepError {
        LockstepError(
            .groupNotHosted, "\"\(group)\" could not be hosted on this node; see the error that `node.host` threw.")
    }

    private static func madeElsewhere(_ group: GroupID) -> LockstepError {
        LockstepError(
            .unsupported,
            """
            The closure that hosts "\(group)" must make exactly one replica, with the actor system that is passed to \
            it.
            """
        )
    }
}

extension GroupOptions {
    fileprivate func hasDatabase(for schema: ActorSchema) -> Bool {
        durability != .inMemory && (schema.local.hasStoredMaps || hasKeysOnDisk)
    }

    /// Returns the options with which an actor runs. Its reads of the disk must not delay the poller.
    fileprivate func adapted(to schema: ActorSchema) -> GroupOptions {
        var options = self
        if hasDatabase(for: schema) { options.execution = .dedicatedThread }
        return options
    }
}
