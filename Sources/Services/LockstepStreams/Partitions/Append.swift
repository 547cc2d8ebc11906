import Lockstep

/// A request to store a batch that has passed its checks.
@Wire
struct Append: Codable, Sendable {
    let batch: [UInt8]
    /// The identity that a Swift producer has given to the batch. A Kafka producer writes its identity into the batch.
    var id: WriteID?
    /// The digest of the batch's only record; nil without an ``id``.
    var digest: RecordDigest?
    /// The number of the transaction that the coordinator had open for the batch's producer and partition.
    var transaction: Int?
}
