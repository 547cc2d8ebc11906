import LockstepShards
import Synchronization

/// The result for one partition: a ``StreamError``, or the failure of the partition's shard, which leaves other shards alone.
package typealias PartitionOutcome = Result<PartitionResult, any Error>

/// Takes calls to the shards of their partitions, with this process's copies of the topics.
final class PartitionRouter: Sendable {
    /// A call of one shard, for the partitions at some places among all partitions of a request.
    typealias Call =
        @Sendable (StreamShard.Handle, _ places: [Int], [PartitionTarget]) async throws -> [PartitionResult]

    /// The error of a call that must be one update, and whose partitions are in several shards.
    struct SeveralShards: Error {}

    private struct Part {
        let shard: Int
        var places: [Int] = []
        var targets: [PartitionTarget] = []
    }

    private struct Cache {
        var revision = 0
        var topics: [String: Topic] = [:]
        var isComplete = false
    }

    let coordinator: StreamCoordinator.Handle
    let shards: Shards<StreamShard>
    private let cache = Mutex(Cache())
    private let handles = Mutex<[Int: StreamShard.Handle]>([:])

    init(_ coordinator: StreamCoordinator.Handle, _ shards: Shards<StreamShard>) {
        self.coordinator = coordinator.reading(.leased)
        self.shards = shards
    }

    var isClient: Bool { coordinator.group.incarnation == nil }
    var backoff: Backoff { Backoff(timeout: coordinator.group.usualTimeout) }

    nonisolated(nonsending) func shard(_ index: Int) async throws -> StreamShard.Handle {
        if let handle = handles.withLock({ $0[index] }) { return handle }
        let handle = try await shards.shard(index).reading(.leased)
        handles.withLock { $0[index] = handle }
        return handle
    }

    /// Repeats a call for as long as it throws ``Retry``.
    nonisolated(nonsending) func retrying<Value>(_ call: nonisolated(nonsending) () async throws -> Value) async throws
        -> Value
    {
        var backoff = backoff
        while true {
            do { return try await call() } catch is Retry {
                try await backoff.wait(for: "the coordinator of the streams")
            }
        }
    }

    // MARK: - Topics

    func cachedTopic(_ name: String) -> Topic? { cache.withLock { $0.topics[name] } }

    /// Returns present topics by their names: at least those of `names`, or all for nil. Only changed topics travel.
    nonisolated(nonsending) func topics(_ names: [String]?) async throws -> [String: Topic] {
        var known = cache.withLock { $0 }
        let missing = known.isComplete ? [] : names?.filter { known.topics[$0] == nil }
        var catalogue = try await describe(missing)
        if catalogue.revision != known.revision {
            if missing != names { catalogue = try await describe(names) }
            known = Cache(revision: catalogue.revision)
        }
        for topic in catalogue.topics { known.topics[topic.name] = topic }
        if names == nil { known.isComplete = true }
        cache.withLock { [known] in $0 = known }
        return known.topics
    }

    private nonisolated(nonsending) func describe(_ names: [String]?) async throws -> StreamCoordinator.Catalogue {
        try await coordinator.describe(names.map { Array(Set($0)) })
    }

    // MARK: - Partitions

    /// Makes a call in the shard of each partition, and again wherever a partition has moved.
    ///
    /// - Parameter revision: The revision of the topic by which a Swift producer has chosen its partitions. The call is then one update,
    ///   and throws ``Retry`` if the topic has changed.
    nonisolated(nonsending) func route(
        _ partitions: [PartitionAddress], within timeout: Duration? = nil, preparedFor revision: Int? = nil,
        _ call: @escaping Call
    ) async throws -> [PartitionOutcome] {
        var outcomes = [PartitionOutcome](repeating: .failure(Retry.later), count: partitions.count)
        var pending = Array(partitions.indices)
        var backoff = timeout.map(Backoff.init) ?? backoff
        var topics = cache.withLock { $0.topics }
        if partitions.contains(where: { Self.absence(of: $0, in: topics) != nil }) {
            topics = try await self.topics(partitions.map(\.topic))
        }
        while true {
            var parts: [Part] = []
            for place in pending {
                let partition = partitions[place]
                if let error = Self.absence(of: partition, in: topics) {
                    outcomes[place] = .failure(error)
                } else if let topic = topics[partition.topic] {
                    if let revision, revision < topic.revision { throw Retry.later }
                    let shard = topic.homes[partition.id.index]
                    let index = parts.firstIndex { $0.shard == shard } ?? parts.count
                    if index == parts.count { parts.append(Part(shard: shard)) }
                    parts[index].places.append(place)
                    parts[index].targets.append(PartitionTarget(id: partition.id, revision: topic.revision))
                }
            }
            if revision != nil, parts.count > 1 { throw SeveralShards() }
            let answers = await concurrently(parts) { part in
                try await self.send(part, of: partitions, within: timeout, call)
            }
            pending = []
            for (part, answer) in zip(parts, answers) {
                if case .failure(is Retry) = answer { pending += part.places }
                for (index, place) in part.places.enumerated() {
                    outcomes[place] = answer.flatMap {
                        $0[index].error.map(PartitionOutcome.failure) ?? .success($0[index])
                    }
                }
            }
            guard !pending.isEmpty else { return outcomes }
            do {
                try await backoff.wait(for: "a partition that moves")
                topics = try await self.topics(pending.map { partitions[$0].topic })
            } catch {
                for place in pending { outcomes[place] = .failure(error) }
                return outcomes
            }
        }
    }

    private nonisolated(nonsending) func send(
        _ part: Part, of partitions: [PartitionAddress], within timeout: Duration?, _ call: Call
    ) async throws -> [PartitionResult] {
        var handle = try await shard(part.shard)
        if let timeout { handle = handle.within(timeout) }
        do {
            return try await call(handle, part.places, part.targets)
        } catch Retry.shardIsBehind {
            // The shard may also have dropped a deleted topic, which an old copy must not bring back.
            let names = Set(part.places.map { partitions[$0].topic })
            let present = try await self.topics(Array(names))
            try await handle.adopt(names.compactMap { present[$0] }, asShard: part.shard)
            throw Retry.later
        }
    }

    static func absence(of partition: PartitionAddress, in topics: [String: Topic]) -> StreamError? {
        guard let topic = topics[partition.topic], topic.number == partition.id.stream else {
            return .noSuchStream(partition.topic)
        }
        return topic.homes.indices.contains(partition.id.index)
            ? nil : .noSuchPartition(partition.id.index, stream: topic.name)
    }
}
