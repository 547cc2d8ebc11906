import Lockstep
import LockstepCoreTesting
import LockstepShards

extension TestCluster {
    /// Hosts an actor by key on all running nodes, and on each node that starts later. Lockstep chooses the number of its shards.
    ///
    /// See ``host(_:shards:placement:options:performing:_:)`` for the parameters and the errors.
    public func host<Replica: KeyedActor>(
        _ id: GroupID, placement: ReplicaPlacement = .replicas(3, atLeast: 1), options: GroupOptions? = nil,
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void = { _, _ in },
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> TestGroup<Replica.Sharded> {
        try await host(id, shards: nil, placement: placement, options: options, performing: perform, make)
    }

    /// Hosts an actor in shards on all running nodes, and on each node that starts later. Returns when the shards have begun.
    ///
    /// `shards` is the number of shards with which the actor begins. See ``host(_:placement:options:performing:_:)`` for the other
    /// parameters and the errors.
    public func host<Replica: ReplicatedActor>(
        _ id: GroupID, shards: Int?, placement: ReplicaPlacement = .replicas(3, atLeast: 1),
        options: GroupOptions? = nil,
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void = { _, _ in },
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> TestGroup<Replica.Sharded> where Replica.Sharded: ShardedHandle<Replica> {
        let group = TestGroup<Replica.Sharded>(
            .init(id: id, placement: placement, options: options ?? usualOptions, shards: shards))
        try await add(TestHosting(sharded: group, perform, make))
        return group
    }

    /// Changes the number of an actor's shards, and returns when all keys have moved.
    ///
    /// - Throws: ``TestClusterError`` if no node of the majority hosts this release, or the errors of `Shards.resize(to:progress:)`.
    public func resize(_ group: TestGroup<some ShardedHandle>, to count: Int) async throws {
        // A witness has no handle, and neither has a node with another release.
        guard let handle = majority.compactMap({ try? group[$0.configuration.name] }).first else {
            throw TestClusterError(
                "No node of a majority hosts this release of \"\(group.settings.id)\". Start a majority, and pass the latest release."
            )
        }
        try await handle.shards.resize(to: count)
        try await waitForGroupsAndShards()
    }

    /// Restarts one node after the other with another release of a sharded actor, and returns the shards of that release.
    ///
    /// The steps, the parameters and the errors are those of the upgrade of an actor without shards.
    public nonisolated(nonsending) func upgrade<Replica: ReplicatedActor>(
        _ group: TestGroup<some ShardedHandle>,
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void = { _, _ in },
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica,
        afterEach: nonisolated(nonsending) (_ node: String, TestGroup<Replica.Sharded>) async throws -> Void = { _, _ in
        }
    ) async throws -> TestGroup<Replica.Sharded> where Replica.Sharded: ShardedHandle<Replica> {
        let upgraded = TestGroup<Replica.Sharded>(group.settings.upgraded)
        for name in hostNames {
            try await upgrade(name, from: group, to: TestHosting(sharded: upgraded, perform, make))
            try await afterEach(name, upgraded)
        }
        return upgraded
    }
}

extension TestHosting {
    fileprivate init<Replica: ReplicatedActor>(
        sharded group: TestGroup<Replica.Sharded>,
        _ perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) where Replica.Sharded: ShardedHandle<Replica> {
        let settings = group.settings
        self.init(id: settings.id) { node in
            let handle = try await node.host(
                settings.id, shards: settings.shards, placement: settings.placement, options: settings.options,
                performing: perform, make)
            group.note(handle, on: node.configuration.name)
        } openShards: { node in
            try await group[node.configuration.name].shards.openAll()
        }
    }
}
