import LockstepFabric

// The faults and the time of a test cluster of `LockstepTesting`.
extension Node {
    /// Ends nodes of this process as a power failure would: they hand over nothing, and no log learns of another node's end.
    package static func crash(_ nodes: [Node]) async {
        for node in nodes { node.membership.resources.pollers.log?.end(because: .hasLeft) }
        for node in nodes { await node.membership.leave(isAbrupt: true) }
        for node in nodes { await node.leave() }
    }

    /// Moves the time of this node's groups to the clock of its ``TestHooks``, and proposes the timers that are due then.
    ///
    /// - Returns: The time until the next timer of this node's replicas, which is not positive if that timer has still to run.
    package func followTestClock() async throws -> Duration? {
        let registry = lifecycle.incarnation.registry
        await membership.compareClocks()
        var dues: [Timestamp] = []
        for channel in registry.hosted {
            guard let due = try await channel.onReplica({ $0.replanTimers() }) else { continue }
            dues.append(due)
            try await channel.onPoller { loop, shard in
                loop.shards.value[shard]?.value.driveEffects()
                loop.shards.value.noteAwaited(shard)
            }
        }
        return dues.min().map { $0 - Timestamp(nanoseconds: registry.pollers.clock.nanoseconds) }
    }
}
