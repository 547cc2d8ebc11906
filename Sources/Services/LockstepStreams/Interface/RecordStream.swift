@_spi(Services) import Lockstep
import Synchronization

/// A stream of typed records in partitions. Each partition numbers its records from 0, and all readers see the same order.
///
/// After the stream is deleted, appending and reading throw ``StreamError/noSuchStream(_:)``, even if a new stream has its name.
public struct RecordStream<Value: Codable & Sendable>: Sendable {
    /// The name of the stream.
    public let name: String
    /// The number of partitions, as this process has last seen it.
    public var partitionCount: Int { topic.homes.count }

    let streams: Streams
    private let known: KnownTopic

    init(_ topic: Topic, in streams: Streams) {
        name = topic.name
        known = KnownTopic(topic)
        self.streams = streams
    }

    var topic: Topic { known.note(streams.router.cachedTopic(name)) }

    func presentTopic() async throws -> Topic { known.note(try await streams.topic(of: topic[0])) }

    // MARK: - Writing

    /// Appends a record, and returns its place when every replica has stored it. The record is stored once, also through a failover.
    ///
    /// - Parameters:
    ///   - value: The value.
    ///   - key: The key. Records with one key go to one partition, and so keep their order.
    ///   - headers: The headers.
    ///   - id: An identity with which the program can repeat the call after an error or a restart. The repeat stores nothing, and
    ///     returns the first place, if it has the same key and value. Make the calls of one producer one after the other.
    /// - Throws: ``StreamError/noSuchStream(_:)``, ``StreamError/batchTooLarge(bytes:)``, ``StreamError/sequencePassed(last:)``,
    ///   ``StreamError/sequenceReused(_:)``, or the error of encoding the value.
    @discardableResult
    public func append(_ value: Value, key: String? = nil, headers: [RecordHeader] = [], id: WriteID? = nil)
        async throws -> RecordID
    {
        let record = try RawRecord(key: key, value: ValueCoding.bytes(of: value), headers: headers)
        let write = id.map { (id: $0, digest: RecordDigest(of: record, value: value)) }
        return try await append(record, by: key ?? id?.producer, as: write)
    }

    /// Appends a tombstone: a record without a value. The compaction then removes the key's records, and later the tombstone.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)``.
    @discardableResult
    public func delete(key: String) async throws -> RecordID {
        try await append(RawRecord(key: key, value: nil), by: key, as: nil)
    }

    private typealias IdentifiedWrite = (id: WriteID, digest: RecordDigest)

    private func append(_ record: RawRecord, by key: String?, as write: IdentifiedWrite?) async throws -> RecordID {
        try await streams.router.retrying {
            let topic = topic
            if let write, let key, !topic.formerCounts.isEmpty,
                let first = try await find(write, by: key, beforeGrowthOf: topic)
            {
                return first
            }
            let partition =
                key.map { Self.partition(for: $0, among: topic.homes.count) } ?? .random(in: topic.homes.indices)
            let request = try Append(batch: topic.batch(of: [record]), id: write?.id, digest: write?.digest)
            let outcome = try await streams.append([request], to: [topic[partition]], preparedFor: topic.revision)[0]
            return RecordID(partition: partition, offset: try outcome.get().offset)
        }
    }

    /// Returns the place of a write in a partition that its key has had while the stream was smaller.
    private func find(_ write: IdentifiedWrite, by key: String, beforeGrowthOf topic: Topic) async throws -> RecordID? {
        let indices = topic.formerCounts.map { Self.partition(for: key, among: $0) }
        let outcomes = try await streams.router.route(indices.map { topic[$0] }) { shard, _, targets in
            try await shard.find(write.id, digest: write.digest, in: targets)
        }
        return try zip(indices, outcomes).map { RecordID(partition: $0, offset: try $1.get().offset) }.first {
            $0.offset >= 0
        }
    }

    /// Appends several records, and returns their places. All records are stored, or none.
    ///
    /// Records without a key go to one partition, and so keep their order. Records for several shards take a transaction.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)``, ``StreamError/batchTooLarge(bytes:)``, or the error of encoding a value.
    @discardableResult
    public func append(contentsOf records: [(key: String?, value: Value)]) async throws -> [RecordID] {
        try await streams.router.retrying { try await append(records, to: topic) }
    }

    private func append(_ records: [(key: String?, value: Value)], to topic: Topic) async throws -> [RecordID] {
        let partitionWithoutKey = Int.random(in: topic.homes.indices)
        var batches = [Int: [RawRecord]]()
        // Until the batches are stored, the offsets count from the start of each batch.
        var places = [RecordID]()
        for (key, value) in records {
            let partition = key.map { Self.partition(for: $0, among: topic.homes.count) } ?? partitionWithoutKey
            places.append(RecordID(partition: partition, offset: batches[partition]?.count ?? 0))
            batches[partition, default: []].append(try RawRecord(key: key, value: ValueCoding.bytes(of: value)))
        }
        let offsets = try await appendTogether(batches.map { (topic[$0.key], $0.value) }, to: topic)
        let baseOffsets = Dictionary(uniqueKeysWithValues: zip(batches.keys, offsets))
        return places.map {
            RecordID(partition: $0.partition, offset: baseOffsets[$0.partition, default: 0] + $0.offset)
        }
    }

    /// Stores all batches or none, and returns their first offsets.
    private func appendTogether(_ batches: [(key: PartitionAddress, value: [RawRecord])], to topic: Topic) async throws
        -> [Int]
    {
        do {
            let appends = try batches.map { Append(batch: try topic.batch(of: $0.value)) }
            return try await streams.append(appends, to: batches.map(\.key), preparedFor: topic.revision).map {
                try $0.get().offset
            }
        } catch is PartitionRouter.SeveralShards {
            guard try await presentTopic().revision == topic.revision else { throw Retry.later }
            return try await streams.withTransaction { try await $0.write(batches) }
        }
    }

    /// Returns the partition of a key. It is the partition that Kafka's Java client chooses, by MurmurHash2.
    public func partition(for key: String) -> Int { Self.partition(for: key, among: partitionCount) }

    private static func partition(for key: String, among count: Int) -> Int {
        // Java has no unsigned numbers, so Kafka clears the highest bit.
        Int(murmurHash2(Array(key.utf8)) & 0x7FFF_FFFF) % count
    }

    // MARK: - Reading

    /// Returns the committed records from a start on, and then each new record. The sequence never ends by itself.
    ///
    /// The stream does not wait for a reader. A reader that falls behind the retention, or misses a tombstone, gets ``StreamEvent/missed(_:)``.
    ///
    /// - Parameters:
    ///   - start: The place at which to begin. It is fixed when this method returns.
    ///   - partitions: The indices of the partitions to read; nil for all, also those that are added later.
    /// - Throws: ``StreamError/noSuchStream(_:)``, ``StreamError/noSuchPartition(_:stream:)`` or ``StreamError/offsetOutOfRange(_:)``.
    public func records(from start: StreamStart = .earliest, partitions: [Int]? = nil) async throws -> Records<Value> {
        let offsets = try await resolve(start, in: partitions)
        return Records(
            streams: streams, topic: topic, start: start, offsets: offsets, takesNewPartitions: partitions == nil)
    }

    /// Returns the offsets that each partition keeps, by the partition's index.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)``.
    public func offsets() async throws -> [Range<Int>] {
        try await streams.offsets(of: presentTopic().partitions).map { try $0.get().start..<$0.get().end }
    }

    /// Returns the first offset to read in each of some partitions, or in all partitions.
    func resolve(_ start: StreamStart, in indices: [Int]?) async throws -> [Int: Int] {
        let topic = try await presentTopic()
        let partitions = indices?.map { topic[$0] } ?? topic.partitions
        var offsets: [Int: Int] = [:]
        for (partition, outcome) in zip(partitions, try await streams.offsets(of: partitions)) {
            let kept = try outcome.get()
            let offset: Int
            switch start {
            case .earliest: offset = kept.start
            case .latest: offset = kept.stableEnd
            case .offsets(let given): offset = given[partition.id.index] ?? kept.start
            case .time(let timestamp):
                // Records have whole milliseconds. The time is rounded up, so that no earlier record is read.
                let time = max(0, (timestamp + .nanoseconds(999_999)).milliseconds)
                offset =
                    try await streams.firstRecord(of: partition, notBefore: time, isCommitted: true)?.offset
                    ?? kept.stableEnd
            }
            if case .offsets = start, !(0...kept.end).contains(offset) { throw StreamError.offsetOutOfRange(offset) }
            offsets[partition.id.index] = offset
        }
        return offsets
    }

    /// Throws if a new consumer of some partitions would begin at a given offset, and a later tombstone is gone.
    func checkHasTombstones(after start: StreamStart, in indices: [Int]) async throws {
        guard let given = start.givenOffsets else { return }
        let resumed = Array(given.filter { $0.value > 0 && indices.contains($0.key) })
        let outcomes = try await streams.offsets(of: resumed.map { topic[$0.key] })
        for ((index, offset), outcome) in zip(resumed, outcomes) {
            guard let end = try outcome.get().cleaning?.endOfRemovedTombstones, offset < end else { continue }
            throw StreamError.tombstonesExpired(after: offset, partition: index)
        }
    }

    // MARK: - Settings and consumers

    /// Replaces the retention, also for the records that are stored already. Any retention but ``Retention/compacted`` ends the compaction.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)`` or ``StreamError/invalidRetention``, and ``StreamError/invalidSetting(_:)`` for the compaction of a stream that has grown.
    public func setRetention(_ retention: Retention) async throws {
        try retention.checkTakesEffect()
        try await streams.configure(presentTopic().name) { retention.apply(to: &$0) }
    }

    /// Changes settings by the names that Kafka's topics have, such as `max.compaction.lag.ms`. Nil restores a default.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)`` or ``StreamError/invalidSetting(_:)``.
    public func configure(_ settings: [String: String?]) async throws {
        guard settings["min.insync.replicas"] == nil else {
            throw StreamError.invalidSetting("Each write waits for all replicas. Leave out min.insync.replicas.")
        }
        try await streams.configure(presentTopic().name) { own in for (name, value) in settings { own[name] = value } }
    }

    /// Adds partitions until the stream has `count`. Most keys then get another partition, so their later records can overtake the earlier.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)`` or ``StreamError/invalidPartitionCount(_:)``, and ``StreamError/invalidSetting(_:)`` for a compacted stream.
    public func grow(toPartitions count: Int) async throws {
        let topic = try await presentTopic()
        guard count != topic.homes.count else { return }
        try await streams.grow(topic, to: count, isTrial: false)
        _ = try await presentTopic()
    }

    /// Returns the offset of the next record of a consumer group, for each partition in which the group has committed a position.
    public func positions(of group: String) async throws -> [Int: Int] {
        Dictionary(try await streams.committed(by: group, in: [name]).positions.map { ($0.partition.index, $0.offset) })
        { $1 }
    }

    /// Calls an actor exactly once for each record, in the order of each partition.
    ///
    /// ```swift
    /// try await orders.addConsumer("totals", calling: totals)
    /// ```
    ///
    /// The consumer is part of the stream's state, and outlives the process that has added it. If the stream has a consumer of this name,
    /// that consumer keeps its positions. While the actor's group is not available, the records wait in the stream.
    ///
    /// - Throws: The errors of ``records(from:partitions:)``, ``StreamError/tombstonesExpired(after:partition:)``, or
    ///   ``StreamError/limitReached(_:limit:)``.
    public func addConsumer<Handle: ReplicatedHandle>(
        _ consumer: String, from start: StreamStart = .earliest, calling receiver: Handle
    ) async throws where Handle.Replica: StreamReceiver {
        let callback = try Callback<StreamDelivery>(Handle.Replica.self, in: receiver.group.id, method: "receive(_:)")
        try await addConsumer(consumer, from: start, through: callback)
    }

    /// Adds a consumer whose group need not exist yet.
    func addConsumer(
        _ consumer: String, from start: StreamStart = .earliest, through callback: Callback<StreamDelivery>
    ) async throws {
        let key = ActorConsumer.Key(stream: topic.number, name: consumer)
        let offsets = try await resolve(start, in: nil)
        if try await streams.coordinator.actor(key) == nil {
            try await checkHasTombstones(after: start, in: Array(offsets.keys))
        }
        try await streams.coordinator.addActor(
            key, to: name, callback, offsets: offsets, givenOffsets: start.givenOffsets)
    }

    /// Removes the consumer of ``addConsumer(_:from:calling:)`` with its positions, if there is one. Up to 256 further calls may arrive.
    public func removeConsumer(_ consumer: String) async throws {
        try await streams.coordinator.removeActor(.init(stream: presentTopic().number, name: consumer))
    }
}

/// The latest copy of one stream's topic.
private final class KnownTopic: Sendable {
    private let topic: Mutex<Topic>

    init(_ topic: Topic) { self.topic = Mutex(topic) }

    /// Takes a later copy of the same stream, and returns the latest copy.
    func note(_ copy: Topic?) -> Topic {
        topic.withLock { known in
            if let copy, copy.number == known.number, copy.revision > known.revision { known = copy }
            return known
        }
    }
}
