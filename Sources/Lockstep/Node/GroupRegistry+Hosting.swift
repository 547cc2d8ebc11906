import LockstepProtocol
import Logging

// How a node comes to have a replica of a group.
extension GroupRegistry {
    /// Makes a replica of an actor, and returns the way to its group.
    func host<Replica: ReplicatedActor>(
        _ group: GroupID, _ options: GroupOptions, _ placement: ReplicaPlacement,
        _ perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> CallChannel {
        let channel = try reserve(
            group, schema: Replica.schema, of: Replica.self, options: options, placement: placement)
        let thread =
            options.execution == .dedicatedThread
            ? DedicatedThread(backlogMax: options.backlogBytes) { channel.mark() } : nil
        try await publish(channel) {
            let first = try self.make(channel, thread, make)
            var logger = logger
            logger[metadataKey: "group"] = "\(group)"
            let worker = EffectWorker(
                group: group, queue: channel.queue, registry: self, attemptsMax: options.effectAttemptsMax,
                logger: logger
            ) { effect, id in
                try await perform(try WireReader.value(in: effect), id)
            }
            let replica: @Sendable () -> ActorReplica<Replica> = { [self, logger] in
                let poller = channel.queue.poller
                let driver = EffectDriver(
                    queue: channel.queue, worker: worker, tasks: pollers.executor(of: poller))
                // The progress of a dedicated thread is not watched.
                let progress = thread == nil ? poller.progress : PollerProgress()
                return ActorReplica(
                    first, channel.queue, driver, options: options, progress: progress, logger: logger
                ) {
                    try self.make(channel, thread, make)
                }
            }
            try await open(channel, thread, replica)
        }
        return channel
    }

    /// Makes a receiver, and returns the way to its group.
    func hostRaw<Receiver: RawReceiver>(
        _ group: GroupID, _ order: RawOrder, _ options: GroupOptions, _ placement: ReplicaPlacement,
        _ make: @escaping @Sendable () -> Receiver
    ) async throws -> CallChannel {
        let schema = ActorSchema(type: "raw bytes, order of \(order)", methods: [])
        let channel = try reserve(group, schema: schema, of: nil, options: options, placement: placement)
        try await publish(channel) {
            try await channel.open(delivery: order == .total ? .total : .senders) { RawReplica(make()) }
        }
        return channel
    }

    /// Opens a group whose replica runs on a dedicated thread, or on the poller if there is none.
    private func open<Replica: ReplicatedActor>(
        _ channel: CallChannel, _ thread: DedicatedThread?, _ replica: @escaping @Sendable () -> ActorReplica<Replica>
    ) async throws {
        guard let thread else { return try await channel.open(replica) }
        try thread.start()
        do {
            try await channel.open { ThreadedReplica(thread, replica) }
        } catch {
            thread.end()
            throw error
        }
    }

    /// Makes an instance with an actor system of its own.
    private func make<Replica: ReplicatedActor>(
        _ channel: CallChannel, _ thread: DedicatedThread?, _ make: (LockstepSystem) throws -> Replica
    ) throws -> Replica {
        let group = channel.group
        let system = LockstepSystem(
            self, hosting: group, on: channel.queue.poller, in: thread, publishingTo: channel.queue.changes)
        let replica = try make(system)
        guard replica.actorSystem === system, system.hasHosted else { throw Self.madeElsewhere(group) }
        return replica
    }

    /// Makes a reserved group callable once it is open, or takes everything back.
    private func publish(_ channel: CallChannel, _ open: () async throws -> Void) async throws {
        let group = channel.group
        do {
            try await open()
        } catch {
            channel.close(because: Self.notHosted(group))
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
            "The replica of \"\(group)\" must be made with the actor system that the closure is given, and only one."
        )
    }
}
