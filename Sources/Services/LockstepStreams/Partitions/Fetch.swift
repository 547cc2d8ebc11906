import Lockstep

/// A request for the batches of a partition from an offset on.
@Wire
package struct Fetch: Codable, Sendable {
    /// The rules for all partitions of one call.
    @Wire
    package struct Options: Codable, Sendable {
        /// The limit of all results. The first batch of a call is returned even if it is larger.
        var bytesMax: Int
        /// True if the results end at the stable offsets, and list the aborted transactions.
        let isCommitted: Bool
        /// The size of the largest first batch for which the reader has memory.
        package var batchBytesMax = Int.max
        /// The time after which a batch is too new to be returned.
        var latestArrival = Int.max

        package init(bytesMax: Int, isCommitted: Bool) {
            self.bytesMax = bytesMax
            self.isCommitted = isCommitted
        }
    }

    let offset: Int
    let bytesMax: Int

    package init(from offset: Int, bytesMax: Int) {
        self.offset = offset
        self.bytesMax = bytesMax
    }
}
