import DequeModule
import Lockstep

/// Reads the committed records of some partitions. It fetches batches while it is behind, and then follows the changes of the shards.
struct StreamReader {
    private enum Piece {
        case batch(RecordBatch, isVisible: Bool)
        case gap(Gap)
    }

    /// The most bytes that one query fetches from one partition, so that several partitions share a query.
    private static let partitionBytesMax = 256 << 10
    /// The most bytes that one query fetches. The reader keeps them all until the program has read them.
    private static let fetchBytesMax = 1 << 20
    /// The most changes that wait for the reader, each with a small batch. A reader that is further behind fetches.
    private static let changesMax = 64

    /// For each partition, the offset after all that was taken.
    private(set) var offsets: [Int: Int]

    private let streams: Streams
    private let takesNewPartitions: Bool
    private var topic: Topic
    private var watch: Arrivals.Watch?
    /// The batches that were read. They are decoded one at a time, because each may expand much.
    private var pieces: Deque<(partition: Int, piece: Piece)> = []
    /// The rest of the batch that was decoded last, and that batch's end.
    private var decoded: Deque<StreamDelivery> = []
    private var decodedEnd = 0
    /// True if the shards may have records that the changes will not bring.
    private var isBehind = true
    /// The detector of missed tombstones; nil if the compaction has always waited for this reader.
    private var missedTombstones: MissedTombstones?

    init(
        of topic: Topic, in streams: Streams, from offsets: [Int: Int], takesNewPartitions: Bool,
        reporting missedTombstones: MissedTombstones? = nil
    ) {
        self.topic = topic
        self.streams = streams
        self.offsets = offsets
        self.takesNewPartitions = takesNewPartitions
        self.missedTombstones = missedTombstones
    }

    /// Returns the next event that was read; nil if the reader has to advance first.
    mutating func take() -> StreamDelivery? {
        while decoded.isEmpty, let (partition, piece) = pieces.popFirst() {
            switch piece {
            case .gap(let gap):
                decoded.append(StreamDelivery(.gap(gap)))
                decodedEnd = gap.offsets.upperBound
            case .batch(let batch, let isVisible):
                if isVisible { decoded += batch.deliveries(from: offsets[partition, default: 0], of: partition) }
                decodedEnd = batch.endOffset
            }
            if decoded.isEmpty { offsets[partition] = decodedEnd }
        }
        guard let delivery = decoded.popFirst() else { return nil }
        offsets[delivery.partition] = decoded.isEmpty ? decodedEnd : delivery.offsets.upperBound
        return delivery
    }

    /// Returns the next events that were read, until they reach a number or a size.
    mutating func take(count: Int, bytes: Int) -> [StreamDelivery] {
        var deliveries: [StreamDelivery] = []
        var byteCount = 0
        while deliveries.count < count, byteCount < bytes, let delivery = take() {
            deliveries.append(delivery)
            byteCount += delivery.byteCount
        }
        return deliveries
    }

    /// Fetches batches, or waits for one change. Does nothing while events are left to take.
    nonisolated(nonsending) mutating func advance(waitingAtMost timeout: Duration? = nil) async throws {
        guard pieces.isEmpty, decoded.isEmpty else { return }
        guard !isBehind, let watch else {
            return try await streams.coordinator.group.outlivingInterruptions { try await fetch() }
        }
        let timer = timeout.map { timeout in
            Task {
                try await Task.sleep(for: timeout)
                watch.wake()
            }
        }
        defer { timer?.cancel() }
        var changes = watch.changes.makeAsyncIterator()
        switch await changes.next(isolation: #isolation) {
        case .appended(let id, let end, let bytes):
            guard let offset = offsets[id.index], end > offset else { return }
            // A reader that takes many events at once gets them from a fetch.
            if timeout == nil, let batch = try bytes.map({ try RecordBatch($0) }), batch.baseOffset <= offset {
                pieces.append((id.index, .batch(batch, isVisible: true)))
            } else {
                isBehind = true
            }
        case .revised: isBehind = true
        case nil:
            self.watch = nil
            throw CancellationError()
        }
    }

    private nonisolated(nonsending) mutating func fetch() async throws {
        if watch == nil {
            topic = try await streams.topic(of: topic[0])
            for index in topic.homes.indices where takesNewPartitions && offsets[index] == nil { offsets[index] = 0 }
            watch = try await streams.arrivals.watch(
                offsets.keys.map { topic[$0] }, of: [topic.name: topic], backlog: Self.changesMax)
        }
        // In a random order, because the first partitions may use up the limit.
        let wanted = offsets.shuffled()
        let outcomes = try await streams.fetch(
            wanted.map { Fetch(from: $0.value, bytesMax: Self.partitionBytesMax) },
            Fetch.Options(bytesMax: Self.fetchBytesMax, isCommitted: true), from: wanted.map { topic[$0.key] })
        var read: Deque<(partition: Int, piece: Piece)> = []
        var hasMore = false
        // A fetch that throws is repeated, and must find the same gaps again.
        var missed = missedTombstones
        for ((partition, offset), outcome) in zip(wanted, outcomes) {
            if case .failure(StreamError.offsetOutOfRange) = outcome,
                case let start = try await streams.offsets(of: [topic[partition]])[0].get().start, offset < start
            {
                read.append((partition, .gap(Gap(partition: partition, offsets: offset..<start, reason: .removed))))
                hasMore = true
            } else {
                let result = try outcome.get()
                if let gap = missed?.gap(before: result, from: offset, in: partition) {
                    read.append((partition, .gap(gap)))
                }
                read += try result.parsedBatches().map { (partition, .batch($0.batch, isVisible: $0.isVisible)) }
                if result.nextBatchBytes != nil { hasMore = true }
            }
        }
        // The partitions may have moved, or there may be more of them.
        if !hasMore, try await streams.topic(of: topic[0]).revision != topic.revision { watch = nil }
        pieces = read
        missedTombstones = missed
        isBehind = hasMore
    }
}
