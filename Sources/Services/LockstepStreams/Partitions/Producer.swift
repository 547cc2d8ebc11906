import LockstepStorage

/// A producer in one partition: a Kafka producer has a number, and a Swift producer has a name.
@Wire
struct ProducerKey: Codable, Sendable, Hashable, Comparable {
    let partition: PartitionID
    var number: Int?
    var name: String?

    /// Returns the keys of a partition's producers, from one producer on or else from the first.
    static func all(of id: PartitionID, from first: Self? = nil) -> Range<Self> {
        (first ?? Self(partition: id))..<Self(partition: PartitionID(stream: id.stream, index: id.index + 1))
    }

    /// Returns the keys of a partition's Kafka producers.
    static func numbered(of id: PartitionID) -> Range<Self> { all(of: id, from: Self(partition: id, number: 0)) }

    static func < (one: Self, other: Self) -> Bool {
        guard one.place == other.place else { return one.place < other.place }
        return one.nameBytes.lexicographicallyPrecedes(other.nameBytes)
    }

    /// The number that stands for a Swift producer. Kafka's numbers are not negative.
    private static let unnumbered = -1

    private var place: (PartitionID, Int) { (partition, number ?? Self.unnumbered) }

    private var nameBytes: [UInt8] { name.map { Array($0.utf8) } ?? [] }
}

extension ProducerKey: StoredKey {
    static var storedKeyForm: String { "ProducerKey" }

    func appendStoredKey(to bytes: inout [UInt8]) {
        partition.stream.appendStoredKey(to: &bytes)
        partition.index.appendStoredKey(to: &bytes)
        place.1.appendStoredKey(to: &bytes)
        nameBytes.appendStoredKey(to: &bytes)
    }

    init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let stream = Int(storedKey: &bytes), let index = Int(storedKey: &bytes),
            let number = Int(storedKey: &bytes), let name = String(storedKey: &bytes)
        else { return nil }
        let isNumbered = number != Self.unnumbered
        self.init(
            partition: PartitionID(stream: stream, index: index), number: isNumbered ? number : nil,
            name: isNumbered && name.isEmpty ? nil : name)
    }
}

/// A Kafka producer in one partition, as a tool sees it. A number is −1 if it does not apply.
@Wire
package struct ProducerDescription: Codable, Sendable {
    package let producer: ProducerEpoch
    package let lastSequence: Int
    /// The time of the last batch or transaction, in milliseconds since 1970.
    package let lastActive: Int
    /// The first offset of the producer's open transaction.
    package let transactionStart: Int
}

/// The last batches of a producer in one partition, by which a repeated batch is recognized.
@Wire
struct Producer: Codable, Sendable {
    /// A batch that the producer has stored.
    @Wire
    struct Written: Codable, Sendable {
        /// The sequence number of the first record.
        let sequence: Int
        /// The number of records.
        let count: Int
        /// The offset of the first record.
        let offset: Int
        /// The ``Append/digest``; nil for a batch of a Kafka producer.
        var digest: RecordDigest?
    }

    /// The number of batches that are remembered. Kafka lets an idempotent producer have five unanswered requests.
    private static let recentCount = 5

    private var epoch = 0
    private var recent: [Written] = []
    /// The time of the last batch, in milliseconds since 1970.
    private(set) var lastActive = 0
    /// The number of the producer's last transaction that has ended in this partition.
    var lastTransaction: Int?

    /// The offset after the producer's last record; nil if the producer has stored none.
    var endOffset: Int? { recent.last.map { $0.offset + $0.count } }

    /// The time of the last batch, or of the beginning of a later transaction, in milliseconds since 1970.
    var idleSince: Int { lastTransaction.map { max(lastActive, $0 / 1000) } ?? lastActive }

    func described(as number: Int, with open: Partition.OpenTransaction?) -> ProducerDescription {
        ProducerDescription(
            producer: open?.producer ?? ProducerEpoch(id: number, epoch: epoch),
            lastSequence: recent.last.map { ($0.sequence + $0.count - 1) & Int(Int32.max) } ?? -1,
            lastActive: open.map { max(idleSince, $0.number / 1000) } ?? idleSince,
            transactionStart: open?.firstOffset ?? -1)
    }

    /// Notes the batch of a Kafka producer, whose sequence numbers count its records without gaps.
    ///
    /// - Parameters:
    ///   - mayBeForgotten: True if the producer may have earlier batches that this value does not show.
    ///   - historyBegan: The time of the last restore. The first batch after a restore may follow batches that were lost.
    /// - Returns: The offset at which a repeated batch was stored; nil for a new batch.
    mutating func note(_ batch: Written, epoch: Int, mayBeForgotten: Bool, historyBegan: Int, at time: Int)
        throws(StreamError) -> Int?
    {
        guard epoch >= self.epoch else { throw .staleEpoch }
        // Each epoch counts from 0.
        let earlier = epoch == self.epoch ? recent : []
        if let original = earlier.first(where: { $0.sequence == batch.sequence && $0.count == batch.count }) {
            return original.offset
        }
        // Kafka's sequence numbers wrap around from the greatest 32-bit number to 0.
        let expected = earlier.last.map { ($0.sequence + $0.count) & Int(Int32.max) } ?? 0
        let mayHaveLostBatches = recent.isEmpty ? mayBeForgotten : lastActive < historyBegan
        let isInOrder = mayHaveLostBatches ? batch.sequence >= expected : batch.sequence == expected
        guard isInOrder else { throw .outOfOrder(sequence: batch.sequence, expected: expected) }
        self.epoch = epoch
        recent = earlier.suffix(Self.recentCount - 1) + [batch]
        lastActive = time
        return nil
    }

    /// Notes the batch of a Swift producer, whose sequence numbers only have to rise. Returns the offset of a repeated batch.
    mutating func note(_ batch: Written, at time: Int) throws(StreamError) -> Int? {
        if let original = recent.first(where: { $0.sequence == batch.sequence }) {
            if let first = original.digest, let second = batch.digest, !first.matches(second) {
                throw .sequenceReused(batch.sequence)
            }
            return original.offset
        }
        if let last = recent.last?.sequence, batch.sequence < last { throw .sequencePassed(last: last) }
        recent = recent.suffix(Self.recentCount - 1) + [batch]
        lastActive = time
        return nil
    }
}
