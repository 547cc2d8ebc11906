import Lockstep

/// A producer in one partition: a Kafka producer has a number, and a Swift producer has a name.
@Wire
struct ProducerKey: Codable, Sendable, Hashable {
    let partition: PartitionID
    var number: Int?
    var name: String?
}

/// The last batches of a producer in one partition, by which a repeated batch is recognized.
@Wire
struct Producer: Codable, Sendable {
    @Wire
    struct Written: Codable, Sendable {
        let sequence: Int
        let count: Int
        let offset: Int
    }

    /// The number of batches that a Kafka producer may have on their way.
    private static let recentCount = 5

    private var epoch = 0
    private var recent: [Written] = []
    /// The time of the last batch, in milliseconds since 1970.
    private(set) var lastActive = 0

    /// Notes the batch of a Kafka producer, whose sequence numbers count its records without gaps.
    ///
    /// - Parameters:
    ///   - mayBeForgotten: True if the producer may have earlier batches that this value does not show.
    ///   - historyBegan: The time of the last restore. The first batch after it may follow lost batches.
    /// - Returns: The offset that the batch has already; nil for a new batch.
    mutating func note(_ batch: Written, epoch: Int, mayBeForgotten: Bool, historyBegan: Int = 0, at time: Int)
        throws(StreamError) -> Int?
    {
        guard epoch >= self.epoch else { throw .staleEpoch }
        let earlier = epoch == self.epoch ? recent : []
        if let same = earlier.first(where: { ($0.sequence, $0.count) == (batch.sequence, batch.count) }) {
            return same.offset
        }
        let expected = earlier.last.map { ($0.sequence + $0.count) & Int(Int32.max) } ?? 0
        let allowsGap = recent.isEmpty ? mayBeForgotten : lastActive < historyBegan
        guard batch.sequence == expected || allowsGap && batch.sequence > expected else {
            throw .outOfOrder(sequence: batch.sequence, expected: expected)
        }
        self.epoch = epoch
        recent = earlier.suffix(Self.recentCount - 1) + [batch]
        lastActive = time
        return nil
    }

    /// Notes the batch of a Swift producer, whose sequence numbers only have to rise. Returns the offset of a repeated batch.
    mutating func note(_ batch: Written, at time: Int) throws(StreamError) -> Int? {
        if let same = recent.first(where: { $0.sequence == batch.sequence }) { return same.offset }
        if let last = recent.last?.sequence, batch.sequence < last { throw .sequencePassed(last: last) }
        recent = recent.suffix(Self.recentCount - 1) + [batch]
        lastActive = time
        return nil
    }
}
