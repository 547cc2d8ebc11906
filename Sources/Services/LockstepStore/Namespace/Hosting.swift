@_spi(Services) import LockstepShards

extension Node {
    /// Hosts a namespace of the store, and returns it.
    ///
    /// Every member but witnesses calls this once, with the same arguments. The nodes of `lockstep store` host the default namespace
    /// with the default options.
    ///
    /// - Parameters:
    ///   - name: The namespace's name, which no other group of the cluster may have.
    ///   - shardsMax: The most shards into which Lockstep divides the keys as members join. It takes the fewest shards that give each
    ///     member and each poller the same share. By default there is no limit, except that a namespace on every member keeps one shard.
    ///   - placement: The members that have the replicas of each shard.
    ///   - options: The options of each shard. The default is durable, and needs a node with a data directory.
    /// - Throws: The errors of hosting a sharded actor.
    public func namespace(
        _ name: String = Namespace.defaultName, shardsMax: Int? = nil, placement: ReplicaPlacement = .everyone,
        options: GroupOptions = GroupOptions(durability: .everyMember)
    ) async throws -> Namespace {
        // Only in a single shard can a script use keys that it has not declared.
        let usual: ShardCount = placement.isEveryone ? .exactly(1) : .automatic
        return try await namespace(
            name, shards: shardsMax.map(ShardCount.atMost) ?? usual, placement: placement, options: options,
            reportViolation: nil)
    }

    /// Hosts the default namespace, which begins with an exact number of shards.
    package func namespace(exactShards: Int, placement: ReplicaPlacement, options: GroupOptions) async throws
        -> Namespace
    {
        try await namespace(
            Namespace.defaultName, shards: .exactly(exactShards), placement: placement, options: options,
            reportViolation: nil)
    }

    /// Hosts a namespace whose shards check their invariants if a test passes `reportViolation`.
    func namespace(
        _ name: String, shards: ShardCount, placement: ReplicaPlacement, options: GroupOptions,
        reportViolation: StoreShard.ViolationReporter?
    ) async throws -> Namespace {
        var shardOptions = options
        shardOptions.ringBytes = options.ringBytes ?? Namespace.ringBytes
        shardOptions.allowedAtMemoryLimit.formUnion([
            "free", "remove", "getInOrder", "sweep", "adopt", "change", "noteArrival", "configure", "evict", "freeze",
            "thaw",
        ])
        var feedOptions = GroupOptions()
        feedOptions.changesKept = Namespace.changesKept
        feedOptions.allowedAtMemoryLimit = ["note", "noteGap"]
        let feed = try await host(Feed.group(of: name), options: feedOptions) { Feed(actorSystem: $0) }
        let statistics = ReplicaStatistics()
        let shards = try await host(GroupID(name), shardCount: shards, placement: placement, options: shardOptions) {
            try StoreShard(actorSystem: $0, statistics: statistics, reportViolation: reportViolation)
        }
        var namespace = Namespace(name, shards) { feed }
        namespace.isDurable = options.durability != .inMemory
        namespace.isOnDisk = options.keyedStorage != .memory
        namespace.statistics = statistics
        namespace.presentTime = { self.presentTime }
        Task.detached { [namespace] in await Maintenance(namespace, on: self).run() }
        if namespace.isDurable {
            Task.detached { [namespace] in await Maintenance(namespace, on: self).keepRestartsShort() }
        }
        return namespace
    }
}

extension Namespace {
    /// The default size of a shard's rings, which hold several batches of commands from each node.
    fileprivate static let ringBytes = 1 << 19
    /// The number of changes by which a watch may fall behind before it reports that it has missed some.
    fileprivate static let changesKept = 1 << 16
    /// The longest wait for the first slots. A server starts even if its namespace is out of service.
    private static let slotsTimeout = Duration.seconds(5)

    /// Waits until the first shard of a new namespace has its slots. Only a call that names a key waits for the slots by itself,
    /// and a script may name no key.
    package func waitForSlots() async {
        // If the namespace is out of service, each later call gets an error of its own.
        _ = try? await shards.within(Self.slotsTimeout).read(
            [], Reading(at: presentTime()), with: [KeyPosition(firstIn: 0)])
    }
}

extension Client {
    /// Returns a namespace that the members of the cluster host.
    ///
    /// - Throws: `groupNotHosted` if no member hosts the namespace in time.
    public func namespace(_ name: String = Namespace.defaultName) async throws -> Namespace {
        Namespace(name, try await shards(StoreShard.self, GroupID(name))) {
            try await self.session(with: Feed.self, Feed.group(of: name))
        }
    }
}

extension Feed {
    fileprivate static func group(of namespace: String) -> GroupID { GroupID("\(namespace).watches") }
}
