@_spi(Services) import Lockstep
import Logging

/// The settings with which shards are hosted and called.
private enum ShardDefaults {
    /// The size of a shard's rings. It is small, because a member may host hundreds of shards.
    static let ringBytes = 1 << 16
    /// The number of poller partitions, which the shards take in turn.
    static let pollerPartitions = 8
    /// The time between two looks for a client's unused sessions. An open session costs its shard updates.
    static let idleSessionTime = Duration.seconds(5)
}

/// The number of an actor's shards.
@_spi(Services)
public enum ShardCount: Sendable {
    /// The actor begins with this number, and only an operator changes it.
    case exactly(Int)
    /// Lockstep chooses the number for the members, up to a limit.
    case atMost(Int)

    /// Lockstep chooses the number for the members.
    public static let automatic = atMost(ShardMap.shardsMax)
}

extension ReplicaPlacement {
    /// True if every member has a replica, so that further shards spread no keys.
    @_spi(Services) public var isEveryone: Bool { plan.isEveryone }
}

extension Node {
    /// Hosts an actor by key, and returns the handle that calls it.
    ///
    /// ```swift
    /// let carts = try await node.host("carts") { Cart(actorSystem: $0) }
    /// try await carts[id].add(line)
    /// ```
    ///
    /// Lockstep divides the keys into the fewest shards that give every member the same share, and adds shards when members join. See
    /// ``host(_:shards:placement:options:_:)`` for the parameters and the errors.
    public func host<Replica: KeyedActor>(
        _ name: GroupID, placement: ReplicaPlacement = .replicas(3, atLeast: 1), options: GroupOptions = GroupOptions(),
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded where Replica.Effect == Never {
        try await host(name, shards: nil, placement: placement, options: options, make)
    }

    /// Hosts an actor by key whose updates leave effects to be done outside.
    ///
    /// `perform` performs an effect on one member, and runs again if it throws.
    public func host<Replica: KeyedActor>(
        _ name: GroupID, placement: ReplicaPlacement = .replicas(3, atLeast: 1), options: GroupOptions = GroupOptions(),
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded {
        try await host(name, shards: nil, placement: placement, options: options, performing: perform, make)
    }

    /// Hosts an actor in a given number of shards, and returns the handle that calls it by key.
    ///
    /// ```swift
    /// let accounts = try await node.host("accounts", shards: 16, placement: .replicas(3)) { Account(actorSystem: $0) }
    /// try await accounts["ann"].pay(5, to: "bob")
    /// ```
    ///
    /// Each shard is a group, named `accounts/0`, `accounts/1` and so on. The group `accounts` itself is on every member, and records
    /// which shard has which keys. Every member but witnesses hosts the actor, with the same arguments.
    ///
    /// - Parameters:
    ///   - name: The actor's name.
    ///   - shards: The number of shards with which the actor begins, from 1 to 1,024. Later only ``Shards/resize(to:progress:)``
    ///     changes the number, and this node follows it automatically. With nil, Lockstep chooses the number for the members.
    ///   - placement: Which members have the replicas of each shard.
    ///   - options: The options of each shard. By default a shard has rings of 64 KiB, and the shards take turns at the pollers.
    ///   - make: Makes a replica of a shard.
    /// - Throws: The errors of hosting a group, or `invalidConfiguration` for a canary or a wrong number of shards.
    public func host<Replica: ReplicatedActor>(
        _ name: GroupID, shards: Int?, placement: ReplicaPlacement = .replicas(3, atLeast: 1),
        options: GroupOptions = GroupOptions(),
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded where Replica.Sharded: ShardedHandle<Replica>, Replica.Effect == Never {
        try await host(name, shards: shards, placement: placement, options: options, performing: { _, _ in }, make)
    }

    /// Hosts an actor in shards whose updates leave effects to be done outside.
    ///
    /// `perform` performs an effect on one member, and runs again if it throws. See
    /// ``host(_:shards:placement:options:_:)`` for the other parameters.
    public func host<Replica: ReplicatedActor>(
        _ name: GroupID, shards: Int?, placement: ReplicaPlacement = .replicas(3, atLeast: 1),
        options: GroupOptions = GroupOptions(),
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded where Replica.Sharded: ShardedHandle<Replica> {
        try await host(
            name, shards: shards.map(ShardCount.exactly) ?? .automatic, placement: placement, options: options,
            tuning: ShardTuning(), performing: perform, make)
    }

    /// Hosts an actor in shards whose number Lockstep may choose up to a limit.
    ///
    /// See ``host(_:shards:placement:options:_:)`` for the other parameters and the errors.
    @_spi(Services)
    public func host<Replica: ReplicatedActor>(
        _ name: GroupID, shardCount: ShardCount, placement: ReplicaPlacement, options: GroupOptions,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded where Replica.Sharded: ShardedHandle<Replica>, Replica.Effect == Never {
        try await host(
            name, shards: shardCount, placement: placement, options: options, tuning: ShardTuning(),
            performing: { _, _ in }, make)
    }

    /// Hosts an actor in shards, with the settings that only tests change.
    func host<Replica: ReplicatedActor>(
        _ name: GroupID, shards count: ShardCount, placement: ReplicaPlacement, options: GroupOptions,
        tuning: ShardTuning,
        performing perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Sharded where Replica.Sharded: ShardedHandle<Replica> {
        // The map cannot be asked while a mirror's fence is closed, and a shard that stays unhosted counts as dropped by the release.
        let existing = { () async throws -> Int? in
            let begun = self.begunDurableGroups
            let indices = (0..<ShardMap.shardsMax).filter { begun.contains(name.shard($0).name) }
            try await self.checkRelease(of: indices, in: name, options.keyedStorage, make)
            return indices.last.map { $0 + 1 }
        }
        let firstCount: Int
        var planner: ShardPlanner?
        switch count {
        case .exactly(let count): firstCount = count
        case .atMost(let limit):
            guard (1...ShardMap.shardsMax).contains(limit) else { throw LockstepError.badShardCount(limit) }
            // Members that host the actor in different views would choose different numbers, so it begins with one shard.
            firstCount = 1
            planner = ShardPlanner(node: configuration.name, placement: placement, shardsMax: limit, tuning: tuning)
        }
        let shards = try await Shards.host(
            name, count: firstCount, existing: existing, planner: planner, on: self, options, tuning, make
        ) { group, options, make in
            try await self.host(group, placement: placement, options: options, performing: perform, make)
        }
        return Replica.Sharded(shards)
    }

    /// Checks the logs of all shards before any shard is hosted. Hosting raises a shard's level, so a release that only some shards
    /// refused would lock the former release out of the other shards.
    private func checkRelease<Replica: ReplicatedActor>(
        of shards: [Int], in family: GroupID, _ storage: GroupOptions.KeyedStorage,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws where Replica.Sharded: ShardedHandle<Replica> {
        _ = try await Shards<Replica>.concurrently(shards) { shard in
            try await self.checkRelease(of: family.shard(shard)) { system in
                try Shard.make(shard, of: family, ShardTuning(), storage: storage, in: system, make)
            }
        }
    }
}

extension Client {
    /// Returns a handle that calls a sharded actor by key.
    ///
    /// ```swift
    /// let accounts = try await client.shards(Account.self, "accounts")
    /// ```
    ///
    /// The client opens a session with a shard when it first calls that shard, and closes the session after some idle seconds. The
    /// sessions with the shards of a `ClientAware` actor stay open.
    ///
    /// All shards see the handle as one `context.client`. After a `ClientAware` actor has heard of that client's end, the handle
    /// continues as another client.
    ///
    /// - Throws: `groupNotHosted` if no member hosts the actor in time, or `schemaMismatch` if it has no shards. If it has another type,
    ///   the calls throw `schemaMismatch`.
    public func shards<Replica: ReplicatedActor>(_ type: Replica.Type, _ name: GroupID) async throws -> Replica.Sharded
    where Replica.Sharded: ShardedHandle<Replica> {
        let route = try await openRoute(to: name, of: type, Replica.cachedSchema)
        share(route, to: name, of: type)
        return Replica.Sharded(Shards(route))
    }

    /// Returns the shards of an actor that this program knows only by its schema. The sessions with the shards stay open.
    ///
    /// - Throws: As ``shards(_:_:)``.
    public func shards(_ name: GroupID, schema: ActorSchema) async throws -> Shards<DynamicActor> {
        Shards(try await openRoute(to: name, of: DynamicActor.self, schema))
    }

    private func openRoute<Replica>(to name: GroupID, of type: Replica.Type, _ schema: ActorSchema) async throws
        -> ShardRoute<Replica>
    {
        let map = ShardMap.Handle(try await open(name, ShardMap.cachedSchema, through: .first, renews: true))
        return route(behind: map, of: type, schema)
    }

    private func route<Replica>(behind map: ShardMap.Handle, of type: Replica.Type, _ schema: ActorSchema)
        -> ShardRoute<Replica>
    {
        let name = map.group.id
        let unlisted = SessionKey(opened: ClientRoster.unlisted, nonce: randomNumber())
        let groups = ShardGroups<Replica>(map: map) { shard in
            // Each new session asks again, because a restored map may not know this client, and would never report its end.
            let identity = try await map.identity() ?? unlisted
            return try await self.open(
                name.shard(shard), schema, through: .key(name.shard(shard).name), renews: false, as: identity)
        }
        // A schema alone does not say whether its actor is `ClientAware`.
        let keepsSessions = type == DynamicActor.self || type is any ClientAware.Type
        if !keepsSessions {
            Task.detached { [weak groups] in
                repeat { try await sleep(for: ShardDefaults.idleSessionTime) } while groups?.closeUnused() != nil
            }
        }
        return ShardRoute(groups, schema, timeout: configuration.callTimeout)
    }
}

extension Client: ShardOpening {
    package func route(toShards name: GroupID, of type: (some ReplicatedActor).Type, _ schema: ActorSchema)
        -> any ReferenceRoute
    {
        route(behind: ShardMap.Handle(Group(named: name, in: actorSystem)), of: type, schema)
    }
}

extension ShardMap.Handle {
    /// Returns the identity of this client in the shards; nil unless the map lists its clients.
    fileprivate func identity() async throws -> SessionKey? {
        do {
            return try await reading(.local).listsClients() ? try await enroll() : nil
        } catch let error as LockstepError where error.mayHaveRun {
            throw LockstepError(
                .notExecuted,
                "The call was not sent, because no member of \"\(group.id)\" has answered in time. Try again.",
                cause: error)
        }
    }
}

extension Shards where Replica.Sharded: ShardedHandle<Replica> {
    package typealias Make = @Sendable (LockstepSystem) throws -> Replica

    /// Hosts the first shards and the map, and from then on the shards that the map asks for.
    ///
    /// - Parameter existing: Returns the number of shards that are known to exist, which are hosted in place of the first `count`. It
    ///   runs after the map is hosted, because only then has the node erased the logs of deleted groups.
    package static func host(
        _ name: GroupID, count: Int, existing: () async throws -> Int? = { nil }, planner: ShardPlanner? = nil,
        on host: some GroupHost,
        _ options: GroupOptions, _ tuning: ShardTuning, _ make: @escaping Make,
        hostShard: @escaping @Sendable (GroupID, GroupOptions, @escaping Make) async throws -> Replica.Handle
    ) async throws -> Shards {
        guard (1...ShardMap.shardsMax).contains(count) else { throw LockstepError.badShardCount(count) }
        guard !options.usesCanary else {
            throw LockstepError(
                .invalidConfiguration,
                "`usesCanary` is true; shards have no canary, because a skipped update could lose keys. Leave it out.")
        }
        if Replica.self is any ViewAware.Type, Replica.self is any KeyedActor.Type {
            throw LockstepError(
                .unsupported,
                "\(Replica.self) has an actor for each key, so it cannot be `ViewAware`. Let a timer release what a member holds."
            )
        }
        let storage = options.keyedStorage
        guard storage == .memory || options.durability != .inMemory else {
            throw LockstepError(
                .invalidConfiguration,
                "`keyedStorage` is `.disk`, and \"\(name)\" is not durable. Set `durability` too.")
        }
        guard storage == .memory || (Replica.self as? any KeyedActor.Type)?.hasIndexes != true else {
            throw LockstepError(
                .unsupported,
                "`keyedStorage` is `.disk`, and the indexes of \(Replica.self) would stay in memory. Remove `@Indexed`, or keep the actors in memory."
            )
        }
        var common = options
        common.keyedStorage = .memory
        common.ringBytes = options.ringBytes ?? ShardDefaults.ringBytes
        var mapOptions = common
        mapOptions.allowedAtMemoryLimit = ["begin", "beginSurvey", "beginListingClients", "enroll", "noteRefusal"]
        mapOptions.execution = .inline
        mapOptions.sends = true
        let map: ShardMap.Handle
        do {
            map = try await host.host(name, placement: .everyone, options: mapOptions) {
                ShardMap(of: Replica.self, actorSystem: $0)
            }
        } catch let error as LockstepError where error.code == .schemaMismatch {
            throw LockstepError(
                .schemaMismatch,
                "If \"\(name)\" is a group without shards, host the sharded actor under another name. Cause: \(error.message)",
                cause: error)
        }
        var tuning = tuning
        tuning.worksInline = options.restoresOneIn > 0
        let open: ShardGroups<Replica>.Open = { [common, tuning, memory = MemberMemory(map)] shard in
            var options = common
            options.poller = common.poller ?? shard % ShardDefaults.pollerPartitions
            options.namesForwardingMembers = true
            options.hasKeysOnDisk = storage != .memory
            options.allowedAtMemoryLimit.formUnion([
                "lockstep.forget", "lockstep.read", "lockstep.resume", "lockstep.retry",
            ])
            return try await hostShard(name.shard(shard), options) { [weak memory] system in
                try Shard.make(shard, of: name, tuning, storage: storage, in: system, memberMemory: memory, make)
            }.group
        }
        let groups = ShardGroups<Replica>(map: map, open)
        try await groups.open(first: existing() ?? count)
        let route = ShardRoute(
            groups, Replica.cachedSchema, timeout: map.group.usualTimeout, injectedBug: tuning.injectedBug)
        map.group.nodeReferences?.add(route, named: name)
        Task.detached {
            let planning = planner.map { planner in Task { await planner.run(ShardControl(map, groups)) } }
            await follow(map, groups, firstCount: count)
            planning?.cancel()
            map.group.nodeReferences?.remove(route, named: name)
        }
        return Shards(route)
    }

    /// Lets the map begin, hosts each further shard that it asks for, and checks the shards after a restore. Runs until the node leaves.
    private static func follow(_ map: ShardMap.Handle, _ groups: ShardGroups<Replica>, firstCount: Int) async {
        var failures = 0
        while true {
            do {
                if try await map.groupCount() == 0 { try await map.begin(shards: firstCount) }
                let summary = try await map.summary()
                try await groups.open(first: summary.groupCount)
                if !summary.isChecked, summary.halt == nil { _ = try await ShardControl(map, groups).verify() }
                if Replica.self is any ClientAware.Type { try await map.beginListingClients() }
                failures = 0
                // After a rejoining the map may be new or restored, so the steps above have to run again.
                _ = try await map.group.waitInThisIncarnation(timeout: .seconds(3600)) {
                    $0.groupCount() > summary.groupCount ? true : nil
                }
            } catch {
                let code = (error as? LockstepError)?.code
                let isFinal = map.group.hasLeft || [.notMember, .groupDeleted, .stateLost].contains(code)
                if isFinal { return }
                if (error as? LockstepError)?.isTransient != true {
                    map.group.logger?.error(
                        "this node cannot follow a sharded actor",
                        metadata: ["group": "\(map.group.id)", "reason": "\(error)"])
                }
                // The pause doubles from 20 milliseconds to about 5 seconds.
                failures += 1
                let pause = Duration.milliseconds(10 << min(failures, 9))
                guard await sleepUnlessCancelled(for: pause) else { return }
            }
        }
    }
}
