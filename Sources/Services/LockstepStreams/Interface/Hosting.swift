@_spi(Services) import Lockstep
import LockstepShards

extension Node {
    /// Hosts a set of streams, and returns it. Every member but witnesses calls this once, with the same arguments.
    ///
    /// - Parameters:
    ///   - name: The name of the set. Its groups are `NAME.coordinator`, on every member, and the shards of `NAME.partitions`.
    ///   - shards: The number of shards with which the set begins. ``Streams/resize(toShards:)`` changes it later.
    ///   - replicas: The number of members that keep each shard; nil for all members.
    ///   - options: The options of the groups. The default is durable, and needs a node with a data directory.
    /// - Throws: The errors of hosting a sharded actor.
    public func streams(
        _ name: String = Streams.defaultName, shards: Int = 1, replicas: Int? = nil,
        options: GroupOptions = GroupOptions(durability: .everyMember)
    ) async throws -> Streams {
        let observations = NodeObservations()
        let streams = try await hostStreams(name, shards: shards, replicas: replicas, options: options, observations)
        Task.detached { await Maintenance(streams: streams, node: self, observations: observations).run() }
        return streams
    }

    /// Hosts the default streams without their maintenance, so that no partition is compacted or moved while it is read.
    package func streamsAtRest() async throws -> Streams {
        try await hostStreams(
            Streams.defaultName, shards: 1, replicas: nil, options: GroupOptions(durability: .everyMember),
            NodeObservations())
    }

    private func hostStreams(
        _ name: String, shards: Int, replicas: Int?, options: GroupOptions, _ observations: NodeObservations
    ) async throws -> Streams {
        // At the limits of memory and disk, operators must still be able to free space, consumers to read, and transactions to end.
        func allowing(_ methods: String...) -> GroupOptions {
            var options = options
            options.ringBytes = options.ringBytes ?? Streams.ringBytes
            options.allowedAtMemoryLimit.formUnion(methods)
            return options
        }
        let coordinatorOptions = allowing(
            "abort", "addPositions", "apply", "cancelMove", "catchUp", "commit", "configure", "delete", "deleteGroup",
            "deletePositions", "discard", "endMove", "expire", "forget", "initialize", "join", "leave", "newMember",
            "newProducer", "permitRemoval", "reconcile", "removeActor", "removeIfIdle", "sync")
        let sharded = try await host(
            Streams.shardFamily(of: name), shards: shards,
            placement: replicas.map { .replicas($0, atLeast: 1) } ?? .everyone,
            options: allowing(
                "adopt", "clean", "discard", "drop", "follow", "interruptCleaners", "removeRecords", "trim", "write")
        ) { StreamShard(actorSystem: $0) }
        let coordinator = try await host(Streams.coordinatorGroup(of: name), options: coordinatorOptions) {
            StreamCoordinator(actorSystem: $0, observations)
        }
        return Streams(name, PartitionRouter(coordinator, sharded.shards), replicaCount: replicas, on: self)
    }
}

extension Client {
    /// Returns a set of streams that the members of the cluster host.
    ///
    /// - Throws: `groupNotHosted` if no member hosts the streams in time.
    public func streams(_ name: String = Streams.defaultName) async throws -> Streams {
        let coordinator = try await group(StreamCoordinator.self, Streams.coordinatorGroup(of: name))
        return Streams(
            name,
            PartitionRouter(coordinator, try await shards(StreamShard.self, Streams.shardFamily(of: name)).shards),
            replicaCount: nil, on: nil)
    }
}

extension Streams {
    /// The default size of a group's rings, which hold several usual batches from each node.
    fileprivate static let ringBytes = 1 << 19

    fileprivate static func coordinatorGroup(of name: String) -> GroupID { GroupID("\(name).coordinator") }
    fileprivate static func shardFamily(of name: String) -> GroupID { GroupID("\(name).partitions") }
}
