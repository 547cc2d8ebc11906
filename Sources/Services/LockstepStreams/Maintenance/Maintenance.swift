import LockstepShards
import Logging
import Synchronization

/// The background work of a set of streams on one node. It looks for work with queries, so idle streams write nothing.
///
/// The node with a group's first replica works for that group. Two nodes may overlap in a failover, so every step can be repeated.
struct Maintenance {
    private static let period = Duration.milliseconds(500)
    /// The pause after an error that no failover explains, so that it does not fill the log.
    private static let errorPause = Duration.seconds(5)
    /// The time for which a suspended shard holds up the markers of other shards.
    private static let markerTimeout = Duration.seconds(5)
    /// The pause of all moves after one has filled a disk, because each attempt stops the writers for a while.
    private static let fullDiskPause = Duration.seconds(3600)

    let streams: Streams
    let node: Node
    let observations: NodeObservations

    private var isLeading: Bool { streams.coordinator.group.isLedHere }

    /// Runs until the node leaves.
    func run() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await supervise() }
            tasks.addTask { await finishTransactions() }
            tasks.addTask { await feedActors() }
            tasks.addTask { await movePartitions() }
            // One node compacts one partition at a time, which bounds the memory.
            tasks.addTask { await compact() }
            tasks.addTask { await observeTopics() }
            var keptCount = 0
            await repeating {
                for index in try await (0..<streams.router.shards.groupCount).dropFirst(keptCount) {
                    tasks.addTask { await keep(index) }
                    keptCount += 1
                }
            }
            tasks.cancelAll()
        }
    }

    private nonisolated(nonsending) func repeating(_ step: nonisolated(nonsending) () async throws -> Void) async {
        while !node.hasLeft, !Task.isCancelled {
            var pause = Self.period
            do {
                try await step()
            } catch let error as LockstepError where error.code == .groupDeleted {
                return
            } catch let error as LockstepError where !error.isTransient && !node.hasLeft {
                node.logger.warning("the background work of the streams has failed", metadata: ["reason": "\(error)"])
                pause = Self.errorPause
            } catch {
                // The step has met a failover, or a change of its topic.
            }
            // A cancellation ends the loop.
            try? await Task.sleep(for: pause)
        }
    }

    private func supervise() async {
        var supervisor: Supervisor?
        await repeating {
            // After a failure, a new supervisor gives members and transactions their whole time again.
            var present = supervisor.take() ?? Supervisor(of: streams.coordinator)
            guard isLeading else { return }
            try await present.step()
            supervisor = present
        }
    }

    /// Writes the markers of the decisions that have outlasted a period, because their callers have died or have not reported them.
    private func finishTransactions() async {
        var earlier = Set<Int>()
        await repeating {
            guard isLeading else { return }
            let present = try await Set(streams.coordinator.overview(at: 0).decisions)
            let stale = Array(exchange(&earlier, with: present).intersection(present))
            await concurrently(stale) { try await streams.finish($0, within: Self.markerTimeout) }
            if !stale.isEmpty, case let marked = streams.marked.take(), !marked.isEmpty {
                try await streams.coordinator.forget(marked)
            }
        }
    }

    /// Counts the partitions that have to move, and forgets the surveys of deleted topics.
    private func observeTopics() async {
        var known = (revision: 0, shardCount: 0)
        await repeating {
            let present = (
                revision: try await streams.coordinator.describe([]).revision,
                shardCount: try await streams.router.shards.count
            )
            guard present != known else { return }
            let topics = try await streams.router.topics(nil).values
            let numbers = Set(topics.map(\.number))
            observations.misplacedCount.store(
                topics.reduce(0) { $0 + $1.misplaced(among: present.shardCount).count }, ordering: .relaxed)
            observations.partitions.withLock { $0 = $0.filter { numbers.contains($0.key.stream) } }
            known = present
        }
    }

    private func keep(_ shard: Int) async {
        await repeating { try await ShardKeeper(index: shard, streams: streams, observations: observations).step() }
    }

    private func compact() async {
        var expiry = TombstoneExpiry(asking: streams.coordinator)
        await repeating {
            expiry.endPauses()
            try await cleanPartitions(&expiry)
        }
    }

    private func cleanPartitions(_ expiry: inout TombstoneExpiry) async throws {
        for topic in try await streams.router.topics(nil).values where topic.settings.isCompacted {
            for (index, home) in topic.homes.enumerated() where topic.move?.index != index {
                guard let partition = observations.partitions.withLock({ $0[topic[index].id] }) else { continue }
                let shard = try await streams.router.shard(home)
                guard shard.group.isLedHere else { continue }
                do {
                    let end = try await expiry.endOfExpiredTombstones(
                        in: topic[index], partition, lifetime: topic.settings.tombstoneLifetime,
                        at: shard.group.presentTime.milliseconds)
                    var cleaner = Cleaner(of: topic, index, partition, in: shard, removingTombstonesBefore: end)
                    if cleaner.isDue { try await cleaner.run() }
                } catch  where Self.concernsOnePartition(error) {}
            }
        }
    }

    private func movePartitions() async {
        var lackOfRoom: (shardCount: Int, end: ContinuousClock.Instant)?
        await repeating {
            guard isLeading, observations.misplacedCount.load(ordering: .relaxed) > 0 else { return }
            let shardCount = try await streams.router.shards.count
            if let lackOfRoom, lackOfRoom.shardCount == shardCount, .now < lackOfRoom.end { return }
            for topic in try await streams.router.topics(nil).values {
                do {
                    for index in topic.misplaced(among: shardCount) {
                        guard let moved = try await PartitionMove(of: topic[index], in: streams).run() else { continue }
                        node.logger.notice(
                            "a partition has moved to another shard",
                            metadata: ["stream": "\(topic.name)", "partition": "\(moved)"])
                    }
                } catch let error as LockstepError where error.isDiskNearlyFull {
                    node.logger.warning(
                        "a disk lacks the room to move a partition, so the moves pause for an hour",
                        metadata: ["stream": "\(topic.name)"])
                    lackOfRoom = (shardCount, .now + Self.fullDiskPause)
                    return
                } catch  where Self.concernsOnePartition(error) {}
            }
        }
    }

    /// Returns true for an error after which the work goes on with other partitions, and comes back to this partition later.
    private static func concernsOnePartition(_ error: any Error) -> Bool {
        error is Retry || error is StreamError || (error as? LockstepError)?.isTransient == true
    }

    private func feedActors() async {
        var feeders: [ActorConsumer.Key: Task<Void, Never>] = [:]
        defer { for task in feeders.values { task.cancel() } }
        await repeating {
            let keys = isLeading ? try await Set(streams.coordinator.actorKeys()) : []
            for key in feeders.keys where !keys.contains(key) { feeders.removeValue(forKey: key)?.cancel() }
            for key in keys where feeders[key] == nil {
                feeders[key] = Task { await repeating { try await ActorFeeder(key: key, streams: streams).run() } }
            }
        }
    }
}
