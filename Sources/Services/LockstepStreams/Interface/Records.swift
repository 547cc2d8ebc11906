import DequeModule
import Lockstep

/// The records of some partitions of a stream. The events of one partition come in their order; those of different partitions are mixed.
///
/// ```swift
/// for try await event in try await orders.records(from: .earliest) {
///     switch event {
///     case .record(let record): print(record.id.offset, record.value)
///     case .missed(let gap): print("Offsets \(gap.offsets) of partition \(gap.partition) are missing.")
///     }
/// }
/// ```
public struct Records<Value: Codable & Sendable>: AsyncSequence, Sendable {
    /// The most bytes that one query fetches from one partition, so that several partitions share a query.
    private static var partitionBytesMax: Int { 256 << 10 }
    /// The most bytes that one query fetches. The iterator keeps them all until the program has read them.
    private static var fetchBytesMax: Int { 1 << 20 }

    let log: StreamLog.Handle
    /// The name of the stream.
    let name: String
    /// The number of the stream, which a later stream of the same name does not have.
    let number: Int
    /// The first offset of each partition.
    let offsets: [Int: Int]

    /// Returns an iterator that begins at the start of the sequence.
    public func makeAsyncIterator() -> Iterator {
        Iterator(records: self, offsets: offsets, changes: log.group.changes.makeAsyncIterator())
    }

    /// An iterator over the events of a stream. It fetches batches while it is behind, and then follows the changes of the log.
    public struct Iterator: AsyncIteratorProtocol {
        fileprivate let records: Records
        /// The offset of each partition after the events in `ready`.
        fileprivate var offsets: [Int: Int]
        fileprivate var changes: Changes<StreamLog>.Iterator
        /// The events that have been read from the log, and not returned yet.
        var ready: Deque<StreamDelivery> = []
        /// True if the log may have records that the changes will not bring.
        fileprivate var isBehind = true

        /// Waits for the next event. Never returns nil.
        ///
        /// - Throws: ``StreamError/noSuchStream(_:)`` if the stream is deleted, a `LockstepError`, or `CancellationError`.
        public nonisolated(nonsending) mutating func next() async throws -> StreamEvent<Value>? {
            while ready.isEmpty { try await advance() }
            return ready.popFirst()?.event()
        }

        /// Fetches batches, or waits for one change. Returns true if that change may be a rebalance of a consumer group.
        @discardableResult
        nonisolated(nonsending) mutating func advance(in group: String? = nil) async throws -> Bool {
            guard !isBehind else {
                try await fetch()
                return false
            }
            switch try await changes.next() {
            case .change(.appended(let partition, records.number, let end, let bytes), _):
                guard let offset = offsets[partition.index], end > offset else { break }
                if let batch = try bytes.map({ try RecordBatch($0) }), batch.baseOffset <= offset {
                    take(batch, of: partition.index)
                } else {
                    isBehind = true
                }
            case .change(.deleted(records.name), _): isBehind = true
            case .change(.rebalancing(let name), _): return name == group
            case .change: break
            case .lagged, nil:
                isBehind = true
                return true
            }
            return false
        }

        private nonisolated(nonsending) mutating func fetch() async throws {
            // In a random order, because the first partitions may use up the limit.
            let fetches = offsets.map {
                Fetch(PartitionName(records.name, $0.key), from: $0.value, bytesMax: Records.partitionBytesMax)
            }.shuffled()
            let log = records.log
            let results = try await log.group.outlivingInterruptions {
                try await log.fetch(fetches, bytesMax: Records.fetchBytesMax)
            }
            for (fetch, result) in zip(fetches, results) {
                let partition = fetch.partition.index
                guard result.stream == records.number else { throw StreamError.noSuchStream(records.name) }
                if fetch.offset < result.start {
                    let gap = Gap(partition: partition, offsets: fetch.offset..<result.start, reason: .removed)
                    ready.append(StreamDelivery(.gap(gap)))
                    offsets[partition] = result.start
                } else {
                    var reader = ByteReader(try result.checked().bytes[...])
                    while !reader.rest.isEmpty { take(try RecordBatch(from: &reader), of: partition) }
                }
            }
            isBehind = zip(fetches, results).contains { offsets[$0.partition.index, default: 0] < $1.end }
        }

        private mutating func take(_ batch: RecordBatch, of partition: Int) {
            ready += batch.deliveries(from: offsets[partition, default: 0], of: partition)
            offsets[partition] = batch.endOffset
        }
    }
}
