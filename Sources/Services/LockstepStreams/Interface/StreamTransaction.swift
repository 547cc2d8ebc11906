import FoundationEssentials
import Lockstep

/// Records of several streams that readers see all together, or not at all. ``Streams/withTransaction(timeout:_:)`` makes one.
public actor StreamTransaction {
    private enum Phase {
        case open
        /// A write has failed, so the transaction cannot commit.
        case failed(any Error)
        case ended
    }

    /// The size at which the records of ``append(_:key:headers:to:)`` are sent before the commit.
    private static let bufferBytesMax = 256 << 10
    /// The bytes that a record takes beside its key, its value and its headers.
    private static let bytesPerRecord = 16

    private let streams: Streams
    private let caller: Streams.Caller
    private let number: Int?
    private var phase = Phase.open
    /// The streams whose numbers of partitions were read in this transaction.
    private var usedStreams = Set<String>()
    private var added = Set<PartitionAddress>()
    private var buffer: [PartitionAddress: [RawRecord]] = [:]
    private var bufferBytes = 0
    /// The sending of the last buffer. It fails if any earlier one has failed.
    private var lastFlush: Task<Void, any Error>?
    /// The choice of the partition for records without a key, so that they keep their order.
    private let choice = Int.random(in: 0 ... .max)

    fileprivate init(in streams: Streams, as caller: Streams.Caller, number: Int?) {
        self.streams = streams
        self.caller = caller
        self.number = number
    }

    /// Adds a record, which readers get after the commit. Records are sent in batches, so a later call may throw the error of this record.
    ///
    /// - Throws: The errors of ``RecordStream/append(_:key:headers:id:)``. After any error the transaction cannot commit.
    public func append<Value>(
        _ value: Value, key: String? = nil, headers: [RecordHeader] = [], to stream: RecordStream<Value>
    ) async throws {
        try await add(to: stream, key: key) {
            try RawRecord(key: key, value: ValueCoding.bytes(of: value), headers: headers)
        }
    }

    /// Adds a tombstone, as ``RecordStream/delete(key:)`` does.
    public func delete<Value>(key: String, from stream: RecordStream<Value>) async throws {
        try await add(to: stream, key: key) { RawRecord(key: key, value: nil) }
    }

    private func add<Value>(
        to stream: RecordStream<Value>, key: String?, _ make: () throws -> RawRecord
    ) async throws {
        try checkOpen()
        do {
            guard stream.streams.name == streams.name else {
                throw StreamError.invalidTransaction("\"\(stream.name)\" belongs to another set of streams")
            }
            let record = try make()
            let topic = usedStreams.contains(stream.name) ? stream.topic : try await stream.presentTopic()
            usedStreams.insert(stream.name)
            let byteCount = record.byteCount + Self.bytesPerRecord
            if bufferBytes + byteCount > min(Self.bufferBytesMax, topic.settings.batchBytesMax / 2) {
                try await flush()
            }
            try checkOpen()
            buffer[topic[key.map(stream.partition(for:)) ?? choice % topic.homes.count], default: []].append(record)
            bufferBytes += byteCount
        } catch {
            phase = .failed(error)
            throw error
        }
    }

    private func checkOpen() throws {
        switch phase {
        case .open: return
        case .failed(let error): throw error
        case .ended: throw StreamError.invalidTransaction("it has ended")
        }
    }

    private func flush() async throws {
        bufferBytes = 0
        if !buffer.isEmpty {
            // Several tasks may append, and their buffers must not overtake each other.
            lastFlush = Task { [lastFlush, batches = Array(exchange(&buffer, with: [:]))] in
                try await lastFlush?.value
                _ = try await write(batches)
            }
        }
        try await lastFlush?.value
    }

    /// Stores batches, and returns the first offset of each.
    func write(_ batches: [(key: PartitionAddress, value: [RawRecord])]) async throws -> [Int] {
        let partitions = batches.map(\.key)
        let topics = try await streams.topics(partitions.map(\.topic))
        let appends = try batches.map { partition, records in
            guard let topic = topics[partition.topic] else { throw StreamError.noSuchStream(partition.topic) }
            return Append(batch: try topic.batch(of: records, inTransactionOf: caller.producer), transaction: number)
        }
        if !added.isSuperset(of: partitions) { try await streams.add(partitions, by: caller) }
        added.formUnion(partitions)
        return try await streams.append(appends, to: partitions).map { outcome in
            // The partition has the marker of an abort already.
            if case .failure(StreamError.invalidTransaction) = outcome { throw StreamError.fencedProducer }
            return try outcome.get().offset
        }
    }

    func setPositions(_ offsets: [Int: Int], in topic: Topic, as membership: Streams.Membership)
        async throws
    {
        try await streams.add(group: membership.group, by: caller)
        try await streams.commit(offsets.map { (topic[$0.key], $0.value, "") }, as: membership, inTransactionOf: caller)
    }

    fileprivate nonisolated(nonsending) func run<Result>(
        _ body: nonisolated(nonsending) (StreamTransaction) async throws -> Result
    ) async throws -> Result {

        do {
            let result = try await body(self)
            try await commit()
            return result
        } catch {
            // In a task of its own, because this task may be cancelled.
            await Task { await abort() }.value
            throw error as? StreamError == .unknownProducer ? StreamError.fencedProducer : error
        }
    }

    private func abort() async {
        phase = .ended
        // If the abort fails, the timeout ends the transaction.
        try? await streams.end(isCommit: false, by: caller)
    }

    private func commit() async throws {
        try checkOpen()
        phase = .ended
        try await flush()
        do {
            try await streams.end(isCommit: true, by: caller)
        } catch  where !(error is StreamError) {
            throw LockstepError(
                .outcomeUnknown, "The transaction may have been committed. Readers get all of its records or none.",
                cause: error)
        }
    }
}

extension Streams {
    /// Runs `body` in a transaction, which commits when `body` returns and aborts when it throws.
    ///
    /// ```swift
    /// try await streams.withTransaction { transaction in
    ///     try await transaction.append(order, key: "ann", to: orders)
    ///     try await transaction.append(order.price, key: "ann", to: charges)
    /// }
    /// ```
    ///
    /// When the method returns, every reader can get the records. Until then, readers wait at the transaction's first record in a partition.
    ///
    /// - Parameters:
    ///   - timeout: The time after which the transaction is aborted, up to 15 minutes. Readers wait that long if this process dies.
    ///   - body: Adds the records.
    /// - Throws: The error of `body` or of a write, or ``StreamError/fencedProducer`` after the timeout. Only after the `LockstepError`
    ///   `outcomeUnknown` can the transaction have been committed.
    public nonisolated(nonsending) func withTransaction<Result>(
        timeout: Duration = .seconds(30), _ body: nonisolated(nonsending) (StreamTransaction) async throws -> Result
    ) async throws -> Result {
        let id = "swift-\(UUID().uuidString.lowercased())"
        let state = try await coordinator.initialize(
            id, timeout: timeout.wholeMilliseconds, known: nil, isTemporary: true)
        return try await StreamTransaction(
            in: self, as: Caller(id, state.producer, on: nil), number: state.open?.number
        ).run(body)
    }
}
