import Lockstep

/// The steps by which a node of a ``TestCluster`` hosts one release of an actor.
package struct TestHosting: Sendable {
    /// The arguments of `Node.host` that an upgrade keeps.
    package struct Settings: Sendable {
        package let id: GroupID
        package let placement: ReplicaPlacement
        package var options: GroupOptions
        /// The number of shards with which a sharded actor begins; nil if Lockstep chooses it.
        package let shards: Int?

        package init(id: GroupID, placement: ReplicaPlacement, options: GroupOptions, shards: Int? = nil) {
            self.id = id
            self.placement = placement
            self.options = options
            self.shards = shards
        }

        /// The settings of the next release. All releases are in one program, so the nodes would take them for the same build.
        package var upgraded: Settings {
            var next = self
            next.options.build = (options.build ?? 0) + 1
            return next
        }
    }

    let id: GroupID
    let host: @Sendable (Node) async throws -> Void
    /// Returns when the shards have begun, and the node hosts those that resizes have added.
    let openShards: @Sendable (Node) async throws -> Void

    package init(
        id: GroupID, host: @escaping @Sendable (Node) async throws -> Void,
        openShards: @escaping @Sendable (Node) async throws -> Void
    ) {
        self.id = id
        self.host = host
        self.openShards = openShards
    }

    init<Handles>(_ group: TestGroup<Handles>, _ setUp: @escaping @Sendable (Node) async throws -> Handles) {
        id = group.settings.id
        host = { node in group.note(try await setUp(node), on: node.configuration.name) }
        openShards = { _ in }
    }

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
}
