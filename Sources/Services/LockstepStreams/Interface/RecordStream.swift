import FoundationEssentials
import Lockstep

/// A stream of typed records in partitions. Each partition numbers its records from 0, without gaps, and all readers see the same order.
///
/// After the stream is deleted, appending and reading throw ``StreamError/noSuchStream(_:)``, even if a new stream has its name.
public struct RecordStream<Value: Codable & Sendable>: Sendable {
    /// The name of the stream.
    public let name: String
    /// The number of partitions.
    public let partitionCount: Int
    let number: Int
    let streams: Streams

    var log: StreamLog.Handle { streams.log }

    init(_ description: StreamDescription, in streams: Streams) {
        name = description.name
        partitionCount = description.partitionCount
        self.streams = streams
        number = description.number
    }

    // MARK: - Writing

    /// Appends a record, and returns its place when every replica has stored it. The record is stored once, also through a failover.
    ///
    /// - Parameters:
    ///   - value: The value.
    ///   - key: The key. Records with one key go to one partition, and so keep their order.
    ///   - headers: The headers.
    ///   - id: An identity with which the program can repeat the call after an error or a restart. The repeat stores nothing, and
    ///     returns the first place, if it has the same key. Make the calls of one producer one after the other.
    /// - Throws: ``StreamError/noSuchStream(_:)``, ``StreamError/batchTooLarge(bytes:)``, ``StreamError/sequencePassed(last:)``, or the
    ///   error of encoding the value.
    @discardableResult
    public func append(_ value: Value, key: String? = nil, headers: [RecordHeader] = [], id: WriteID? = nil)
        async throws -> RecordID
    {
        let partition = (key ?? id?.producer).map(partition(for:)) ?? .random(in: 0..<partitionCount)
        var append = try append(CollectionOfOne(record(value, key, headers, at: Self.now)), to: partition)
        append.id = id
        return RecordID(partition: partition, offset: try await log.append([append])[0].checked().offset)
    }

    /// Appends several records in one update, and returns their places. All records are stored, or none.
    ///
    /// Records without a key go to one partition, and so keep their order.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)``, ``StreamError/batchTooLarge(bytes:)``, or the error of encoding a value.
    @discardableResult
    public func append(contentsOf records: [(key: String?, value: Value)]) async throws -> [RecordID] {
        let time = Self.now
        let partitionWithoutKey = Int.random(in: 0..<partitionCount)
        var batches = [Int: [RawRecord]]()
        // Until the batches are stored, the offsets count from the start of each batch.
        var places = [RecordID]()
        for (key, value) in records {
            let partition = key.map(partition(for:)) ?? partitionWithoutKey
            places.append(RecordID(partition: partition, offset: batches[partition]?.count ?? 0))
            batches[partition, default: []].append(try record(value, key, [], at: time))
        }
        let appends = try batches.map { try append($0.value, to: $0.key) }
        let results = try await log.append(appends)
        let baseOffsets = Dictionary(
            uniqueKeysWithValues: try zip(appends, results).map { ($0.partition.index, try $1.checked().offset) })
        return places.map {
            RecordID(partition: $0.partition, offset: baseOffsets[$0.partition, default: 0] + $0.offset)
        }
    }

    private static var now: Int { Int(Date().timeIntervalSince1970 * 1000) }

    private func record(_ value: Value, _ key: String?, _ headers: [RecordHeader], at time: Int) throws -> RawRecord {
        RawRecord(
            time: time, key: key.map { Array($0.utf8) }, value: try ValueCoding.bytes(of: value), headers: headers)
    }

    private func append(_ records: some Collection<RawRecord>, to partition: Int) throws(StreamError) -> Append {
        let batch = RecordBatch.bytes(of: records)
        guard batch.count <= RecordBatch.bytesMax else { throw .batchTooLarge(bytes: batch.count) }
        var append = Append(batch, to: PartitionName(name, partition))
        append.stream = number
        return append
    }

    /// Returns the partition of a key. It is the partition that Kafka's Java client chooses, by MurmurHash2.
    public func partition(for key: String) -> Int {
        // Java has no unsigned numbers, so Kafka clears the highest bit.
        Int(murmurHash2(Array(key.utf8)) & 0x7FFF_FFFF) % partitionCount
    }

    // MARK: - Reading

    /// Returns the records from a start on, and then each new record. The sequence never ends by itself.
    ///
    /// The stream does not wait for a reader. A reader that falls behind the retention gets ``StreamEvent/missed(_:)``.
    ///
    /// - Parameters:
    ///   - start: The place at which to begin. It is fixed when this method returns.
    ///   - partitions: The indices of the partitions to read; nil for all.
    /// - Throws: ``StreamError/noSuchStream(_:)``, ``StreamError/noSuchPartition(_:stream:)`` or ``StreamError/offsetOutOfRange(_:)``.
    public func records(from start: StreamStart = .earliest, partitions: [Int]? = nil) async throws -> Records<Value> {
        if streams.isClient { try await log.follow(name) }
        let offsets = try await resolve(start, in: partitions ?? Array(0..<partitionCount))
        return Records(log: log, name: name, number: number, offsets: offsets)
    }

    /// Returns the offsets that each partition keeps, by the partition's index.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)``.
    public func offsets() async throws -> [Range<Int>] {
        try await search(Array(0..<partitionCount), time: Self.noTime).map { $0.start..<$0.end }
    }

    /// The time with which a search returns only the first and the next offset of each partition.
    private static var noTime: Int { -1 }

    private func search(_ partitions: [Int], time: Int) async throws -> [PartitionResult] {
        let names = partitions.map { PartitionName(name, $0) }
        let results = try await log.search(names, times: Array(repeating: time, count: names.count))
        return try results.map { result in
            guard result.stream == number else { throw StreamError.noSuchStream(name) }
            return try result.checked()
        }
    }

    /// Returns the first offset to read in each of some partitions.
    private func resolve(_ start: StreamStart, in partitions: [Int]) async throws -> [Int: Int] {
        var time = Self.noTime
        if case .time(let timestamp) = start {
            // Records have whole milliseconds. The time is rounded up, so that no earlier record is read.
            time = max(0, Int((timestamp + .nanoseconds(999_999)).nanoseconds / 1_000_000))
        }
        let results = try await search(partitions, time: time)
        let offsets = try zip(partitions, results).map { partition, result in
            let offset =
                switch start {
                case .earliest: result.start
                case .latest, .time: result.offset < 0 ? result.end : result.offset
                case .offsets(let offsets): offsets[partition] ?? result.start
                }
            guard (0...result.end).contains(offset) else { throw StreamError.offsetOutOfRange(offset) }
            return (partition, offset)
        }
        return Dictionary(offsets) { $1 }
    }

    // MARK: - Settings and consumers

    /// Changes the retention, also for the records that are stored already.
    ///
    /// - Throws: ``StreamError/noSuchStream(_:)`` or ``StreamError/invalidRetention``.
    public func setRetention(_ retention: Retention) async throws {
        try await log.setRetention(of: name, to: retention)
    }

    /// Returns the offset of the next record of a consumer group, for each partition in which the group has committed a position.
    public func positions(of group: String) async throws -> [Int: Int] {
        Dictionary(try await log.committed(by: group, in: [name]).map { ($0.partition.index, $0.offset) }) { $1 }
    }

    /// Calls an update of an actor exactly once for each record, in the order of each partition.
    ///
    /// ```swift
    /// try await orders.addConsumer("totals", calling: Callback(Totals.self, in: "totals", method: "add(_:)"))
    /// ```
    ///
    /// The consumer is part of the stream's state, and outlives the process that has added it. If the stream has a consumer of this name,
    /// that consumer keeps its positions. While the actor's group is not available, the records wait in the stream.
    ///
    /// - Throws: The errors of ``records(from:partitions:)``, or ``StreamError/limitReached(_:limit:)``.
    public func addConsumer(
        _ consumer: String, from start: StreamStart = .earliest, calling callback: Callback<StreamDelivery>
    ) async throws {
        let offsets = try await resolve(start, in: Array(0..<partitionCount))
        try await log.addActor(consumer, to: name, callback, offsets: offsets.sorted(by: <).map(\.value))
    }

    /// Removes the consumer of ``addConsumer(_:from:calling:)`` with its positions, if there is one. Up to 256 further calls may arrive.
    public func removeConsumer(_ consumer: String) async throws { try await log.removeActor(consumer, from: name) }
}
