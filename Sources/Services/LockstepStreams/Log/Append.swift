import Lockstep

/// A request to store a batch.
@Wire
package struct Append: Codable, Sendable {
    let partition: PartitionName
    let batch: [UInt8]
    /// The identity that a Swift producer has given to the batch. A Kafka producer writes its identity into the batch.
    var id: WriteID?
    /// The number that the stream must have; nil for any stream of its name.
    var stream: Int?

    package init(_ batch: [UInt8], to partition: PartitionName) {
        self.batch = batch
        self.partition = partition
    }
}
