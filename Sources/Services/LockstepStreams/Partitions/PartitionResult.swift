import Lockstep

/// The result of a request for one partition. A number is −1 if it does not apply.
@Wire
package struct PartitionResult: Codable, Sendable {
    var error: StreamError?
    /// The first offset that the partition keeps.
    package var start = -1
    /// The offset of the partition's next record.
    package var end = -1
    /// The offset before which all transactions have ended.
    package var stableEnd = -1
    /// The size of all batches of the partition.
    package var byteCount = -1
    /// The first offset of an appended batch, or the offset that a search has found.
    package var offset = -1
    /// The time that the node has given to an appended batch, or the time that a search has found.
    package var time = -1
    /// The batches that a fetch has read.
    package var batches: [[UInt8]] = []
    /// The aborted transactions that overlap these batches.
    package var aborted: [AbortedTransaction] = []
    /// The size of the next batch, if a limit in bytes or in batches has left that batch behind.
    package var nextBatchBytes: Int?
    /// The producers of the partition, for a query of them.
    package var producers: [ProducerDescription]?
    /// The progress of the compaction, for a query of offsets, and for a fetch from a partition that has been compacted.
    var cleaning: Partition.Cleaning?

    package init() {}

    package var fetchedBytes: Int { batches.reduce(0) { $0 + $1.count } }

    /// Returns the batches of a fetch, each with whether it has records for a reader of committed records.
    func parsedBatches() throws -> [(batch: RecordBatch, isVisible: Bool)] {
        let abortedOffsets = Dictionary(grouping: aborted, by: \.producer).mapValues {
            RangeSet($0.map { $0.firstOffset..<$0.markerOffset })
        }
        return try batches.map { bytes in
            let batch = try RecordBatch(bytes)
            let isAborted = batch.producer.flatMap { abortedOffsets[$0.producerID] }?.contains(batch.baseOffset) == true
            return (batch, !batch.isMarker && !isAborted)
        }
    }
}
