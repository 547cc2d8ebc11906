import LockstepShards
import Synchronization

/// Wakes the readers of this process that wait for records. One task for each shard reads its changes for all of them.
package final class Arrivals: Sendable {
    /// The changes of some partitions, until this object is released.
    package final class Watch: Sendable {
        /// A change that was missed arrives as ``StreamShard/Change/revised``.
        let changes: AsyncStream<StreamShard.Change>
        fileprivate let signal: Signal
        private let arrivals: Arrivals
        private let partitions: [PartitionID]

        fileprivate init(of partitions: [PartitionID], in arrivals: Arrivals, backlog: Int) {
            (changes, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(backlog))
            self.arrivals = arrivals
            self.partitions = partitions
        }

        deinit { arrivals.remove(ObjectIdentifier(self), from: partitions) }

        /// Waits until a partition may have changed. Returns false after ``end()``.
        package func next() async -> Bool { await changes.first { _ in true } != nil }

        package func end() { signal.finish() }

        func wake() { signal.yield(.revised) }
    }

    fileprivate typealias Signal = AsyncStream<StreamShard.Change>.Continuation

    private struct State {
        var byPartition: [PartitionID: [ObjectIdentifier: Signal]] = [:]
        var byShard: [Int: [ObjectIdentifier: Signal]] = [:]
        var followers: [Int: Task<Void, Never>] = [:]
        /// The streams whose changes each shard sends to this client.
        var followed: [Int: Set<Int>] = [:]
    }

    /// The time between two looks at a shard whose changes do not reach this node, because it has no replica.
    private static let pollPause = Duration.milliseconds(25)
    /// The time between two checks whether this node still has a replica, and before changes that have failed are read again.
    private static let checkPause = Duration.milliseconds(250)

    private let router: PartitionRouter
    /// Nil in a client.
    private let node: Node?
    private let state = Mutex(State())

    init(_ router: PartitionRouter, on node: Node?) {
        self.router = router
        self.node = node
    }

    deinit { for task in state.withLock({ $0.followers.values }) { task.cancel() } }

    /// Begins to watch partitions in the shards that `topics` names.
    ///
    /// - Parameter backlog: The number of changes that are kept for the reader.
    package nonisolated(nonsending) func watch(
        _ partitions: [PartitionAddress], of topics: [String: Topic], backlog: Int = 1
    ) async throws -> Watch {
        let watch = Watch(of: partitions.map(\.id), in: self, backlog: backlog)
        var streams: [Int: Set<Int>] = [:]
        for partition in partitions where PartitionRouter.absence(of: partition, in: topics) == nil {
            guard let home = topics[partition.topic]?.homes[partition.id.index] else { continue }
            streams[home, default: []].insert(partition.id.stream)
        }
        for (index, numbers) in streams {
            let shard = try await router.shard(index)
            let unfollowed: Set<Int> = state.withLock { state in
                if state.followers[index] == nil { state.followers[index] = follow(shard, at: index) }
                state.byShard[index, default: [:]][ObjectIdentifier(watch)] = watch.signal
                return router.isClient ? numbers.subtracting(state.followed[index] ?? []) : []
            }
            for number in unfollowed {
                try await shard.follow(number)
                state.withLock { _ = $0.followed[index, default: []].insert(number) }
            }
        }
        state.withLock { state in
            for partition in partitions {
                state.byPartition[partition.id, default: [:]][ObjectIdentifier(watch)] = watch.signal
            }
        }
        return watch
    }

    private func remove(_ watch: ObjectIdentifier, from partitions: [PartitionID]) {
        state.withLock { state in
            for partition in partitions {
                state.byPartition[partition]?[watch] = nil
                if state.byPartition[partition]?.isEmpty == true { state.byPartition[partition] = nil }
            }
            for shard in state.followers.keys { state.byShard[shard]?[watch] = nil }
        }
    }

    /// Returns true if a reader has got the change.
    @discardableResult
    private func pass(_ change: StreamShard.Change, of shard: Int) -> Bool {
        let signals: [ObjectIdentifier: Signal] =
            state.withLock { state in
                if case .appended(let partition, _, _) = change {
                    state.byPartition[partition]
                } else {
                    state.byShard[shard]
                }
            } ?? [:]
        for signal in signals.values {
            if case .dropped = signal.yield(change) { signal.yield(.revised) }
        }
        return !signals.isEmpty
    }

    private func follow(_ shard: StreamShard.Handle, at index: Int) -> Task<Void, Never> {
        let group = shard.group
        let wake = { @Sendable [weak self] (change: StreamShard.Change) in self?.pass(change, of: index) == true }
        return Task.detached(executorPreference: node?.executor(for: group.id)) {
            [first = group.changes, isClient = router.isClient] in
            let polling = Task.detached {
                var wasLocal = true
                while !isClient, !group.hasLeft {
                    let isLocal = group.isLocal
                    let isPolled = !(isLocal && wasLocal) && wake(.revised)
                    wasLocal = isLocal
                    try await Task.sleep(for: isPolled ? Self.pollPause : Self.checkPause)
                }
            }
            defer { polling.cancel() }
            var changes = first.makeAsyncIterator()
            // The readers that are woken after a failure get its error from their next fetch. A sleep fails only at a cancellation.
            repeat {
                while let publication = try? await changes.next() {
                    if case .change(let change, _) = publication { _ = wake(change) } else { _ = wake(.revised) }
                }
                changes = group.changes.makeAsyncIterator()
                _ = wake(.revised)
            } while (try? await Task.sleep(for: Self.checkPause)) != nil && !group.hasLeft
        }
    }
}
