import Lockstep

/// The settings of a stream, and the places of its partitions. The coordinator has the original, and shards and callers have copies.
@Wire
package struct Topic: Codable, Sendable {
    /// A partition on its way to another shard.
    @Wire
    struct Move: Codable, Sendable, Equatable {
        let index: Int
        let target: Int
        /// The stamp of the beginning, which tells the move from an earlier attempt.
        let stamp: Int
    }

    package let name: String
    /// The identity of the stream. A later stream of the same name has another number.
    package let number: Int
    /// The coordinator's stamp of the last change.
    var revision = 0
    package internal(set) var settings: TopicSettings
    /// The shard of each partition.
    package internal(set) var homes: [Int] = []
    var move: Move?
    /// The partitions that have ever moved, or are copies from a backup; nil for none. No shard may begin such a partition as an empty partition.
    var moved: [Int]?
    /// The turn of the first partition, in the order in which the shards take partitions.
    let firstTurn: Int
    /// The numbers of partitions that the stream has had before.
    var formerCounts: [Int] = []
    /// The producers up to this number may have written to a deleted stream of this name.
    let lastEarlierProducer: Int

    /// The partition with an index, which need not exist.
    package subscript(index: Int) -> PartitionAddress {
        PartitionAddress(topic: name, id: PartitionID(stream: number, index: index))
    }

    package var partitions: [PartitionAddress] { homes.indices.map { self[$0] } }

    /// The error for a topic that would be both grown and compacted.
    var growthWithCompaction: StreamError {
        .invalidSetting(
            "The topic \"\(name)\" cannot both gain partitions and be compacted, because tombstones would miss the values in a key's former partition. Copy it to a new topic."
        )
    }

    func hasMoved(_ index: Int) -> Bool { moved?.contains(index) == true }

    /// Returns the shard in which a partition belongs.
    func home(of index: Int, among shardCount: Int) -> Int { (firstTurn + index) % max(1, shardCount) }

    /// Returns the partitions that have to move, beginning with the partition that is on its way.
    func misplaced(among shardCount: Int) -> [Int] {
        (move.map { [$0.index] } ?? [])
            + homes.indices.filter { $0 != move?.index && homes[$0] != home(of: $0, among: shardCount) }
    }

    /// Returns the batch to store for some records of Swift.
    func batch(of records: [RawRecord], inTransactionOf producer: ProducerEpoch? = nil) throws(StreamError) -> [UInt8] {
        try RecordBatch(RecordBatch.bytes(of: records, inTransactionOf: producer)).admitted(
            by: settings, at: records.first?.time ?? 0
        ).bytes
    }

    /// Returns true for the names that Kafka allows.
    package static func isValid(_ name: String) -> Bool {
        let hasValidLength = (1...249).contains(name.utf8.count)
        let hasValidCharacters = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
        return hasValidLength && hasValidCharacters && name != "." && name != ".."
    }
}
