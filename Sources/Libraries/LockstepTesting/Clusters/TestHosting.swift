import Lockstep
import LockstepShards

/// The steps by which a node of a ``TestCluster`` hosts one release of an actor.
struct TestHosting: Sendable {
    /// The arguments of `Node.host` that an upgrade keeps.
    struct Settings: Sendable {
        let id: GroupID
        let placement: ReplicaPlacement
        var options: GroupOptions
        /// The number of shards with which a sharded actor begins.
        var shards = 1

        /// The settings of the next release. All releases are in one program, so the nodes would take them for the same build.
        var upgraded: Settings {
            var next = self
            next.options.build = (options.build ?? 0) + 1
            return next
        }
    }

    let id: GroupID
    let host: @Sendable (Node) async throws -> Void
    /// Returns when the shards have begun, and the node hosts those that resizes have added.
    let openShards: @Sendable (Node) async throws -> Void

    init<Replica: ReplicatedActor>(
        _ group: TestGroup<Replica.Handle>,
        _ perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) {
        let settings = group.settings
        id = settings.id
        host = { node in
            let handle = try await node.host(
                settings.id, placement: settings.placement, options: settings.options, performing: perform, make)
            group.note(handle, on: node.configuration.name)
        }
        openShards = { _ in }
    }

    init<Replica: ReplicatedActor>(
        sharded group: TestGroup<Replica.Sharded>,
        _ perform: @escaping @Sendable (Replica.Effect, EffectID) async throws -> Void,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) where Replica.Sharded: ShardedHandle<Replica> {
        let settings = group.settings
        id = settings.id
        host = { node in
            let handle = try await node.host(
                settings.id, shards: settings.shards, placement: settings.placement, options: settings.options,
                performing: perform, make)
            group.note(handle, on: node.configuration.name)
        }
        openShards = { try await group[$0.configuration.name].shards.openAll() }
    }
}
