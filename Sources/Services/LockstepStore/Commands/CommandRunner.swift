import LockstepShards

/// Takes Redis commands to the shards of a namespace, for a server of the Redis protocol on a member.
package struct CommandRunner: Sendable {
    /// One shard, which runs the commands whose keys it has, and stops at the first other command.
    package struct Shard: Sendable {
        let handle: StoreShard.Handle

        fileprivate init(handle: StoreShard.Handle) { self.handle = handle }

        /// The members that have replicas of the shard.
        package var replicas: [ClusterView.Member] { handle.group.members }

        /// Returns when this node has written all of its replica's state to its disk.
        package func takeSnapshot() async throws { try await handle.group.takeSnapshot(whole: true) }

        /// Sends requests as one update, and returns as soon as the update has its place. Until then, cancelling the task withdraws it.
        package nonisolated(nonsending) func begin(_ requests: [Request], after refusal: LockstepError?) async throws
            -> Call<
                [Response]
            >
        {
            guard let refusal else { return try await handle.pipeline.run(requests) }
            return try await handle.pipeline.free(requests.map { $0.withoutGrowth(after: refusal) })
        }

        package func evictionCandidates(needingDeadline: Bool) async throws -> [EvictionCandidate] {
            try await handle.reading(.local).evictionCandidates(
                needingDeadline: needingDeadline, Reading(at: handle.group.presentTime))
        }

        package func evict(_ candidates: [EvictionCandidate]) async throws { try await handle.evict(candidates) }

        /// Runs requests as one linearizable query.
        package nonisolated(nonsending) func read(_ requests: [Request]) async throws -> [Response] {
            try await handle.reading(.leased).read(requests, Reading(at: handle.group.presentTime))
        }
    }

    /// The most bytes of an argument.
    package static let argumentBytesMax = StringValue.bytesMax

    private let namespace: Namespace

    package init(_ namespace: Namespace) { self.namespace = namespace }

    package var isDurable: Bool { namespace.isDurable }

    /// The shard of each slot, as runs of consecutive slots. During a resize some slots may have moved on already.
    package var layout: [(slots: Range<Int>, shard: Int)] {
        get async throws { try await namespace.shards.shards.layout }
    }

    /// The number of shards, with those that a resize has emptied.
    package var shardCount: Int { get async throws { try await namespace.shards.shards.groupCount } }

    package func shard(_ index: Int) async throws -> Shard {
        Shard(handle: try await namespace.shards.shards.shard(index))
    }

    /// Runs a request in one shard that has, or borrows, the keys at all positions.
    package nonisolated(nonsending) func run(
        _ request: Request, with keys: [KeyPosition], after refusal: LockstepError?
    )
        async throws -> [Response]
    {
        guard let refusal else { return try await namespace.shards.run([request], with: keys) }
        return try await namespace.shards.free([request.withoutGrowth(after: refusal)], with: keys)
    }

    /// Runs a request as ``run(_:with:after:)`` does, but as a query.
    package nonisolated(nonsending) func read(
        _ request: Request, with keys: [KeyPosition], within timeout: Duration? = nil
    ) async throws -> [Response] {
        try await (timeout.map(namespace.shards.within) ?? namespace.shards).read(
            [request], Reading(at: namespace.presentTime()), with: keys)
    }

    /// Runs a call, and runs it again after preparing a shard that is new.
    package nonisolated(nonsending) func withPreparedShards(
        _ call: nonisolated(nonsending) () async throws -> [Response]
    ) async throws -> [Response] {
        try await namespace.withSettings(call)
    }
}
