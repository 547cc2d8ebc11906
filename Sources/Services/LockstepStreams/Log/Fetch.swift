import Lockstep

/// A request for the batches from an offset on.
@Wire
package struct Fetch: Codable, Sendable {
    package let partition: PartitionName
    let offset: Int
    /// The limit of the result. The first batch of a call is returned even if it is larger.
    let bytesMax: Int
    /// The size of the largest first batch for which the reader has memory; nil for any size.
    package var batchBytesMax: Int?

    package init(_ partition: PartitionName, from offset: Int, bytesMax: Int) {
        self.partition = partition
        self.offset = offset
        self.bytesMax = bytesMax
    }
}
