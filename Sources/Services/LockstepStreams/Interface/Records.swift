import Lockstep

/// The records of some partitions of a stream. The events of one partition come in their order; those of different partitions are mixed.
///
/// ```swift
/// for try await event in try await orders.records(from: .earliest) {
///     switch event {
///     case .record(let record): print(record.id.offset, record.value)
///     case .missed(let gap): print("Partition \(gap.partition) has a gap at \(gap.offsets): \(gap.reason)")
///     }
/// }
/// ```
public struct Records<Value: Codable & Sendable>: AsyncSequence, Sendable {
    let streams: Streams
    let topic: Topic
    let start: StreamStart
    /// The first offset of each partition.
    let offsets: [Int: Int]
    let takesNewPartitions: Bool

    /// Returns an iterator that begins at the start of the sequence.
    public func makeAsyncIterator() -> Iterator {
        Iterator(
            reader: StreamReader(
                of: topic, in: streams, from: offsets, takesNewPartitions: takesNewPartitions,
                reporting: MissedTombstones(from: start, at: offsets)))
    }

    /// An iterator over the events of a stream.
    public struct Iterator: AsyncIteratorProtocol {
        fileprivate var reader: StreamReader

        /// Waits for the next event. Never returns nil.
        ///
        /// - Throws: ``StreamError/noSuchStream(_:)`` if the stream is deleted, a `LockstepError`, or `CancellationError`.
        public nonisolated(nonsending) mutating func next() async throws -> StreamEvent<Value>? {
            while true {
                if let delivery = reader.take() { return delivery.event() }
                try await reader.advance()
            }
        }
    }
}
