import Lockstep

/// The result of a request for one partition.
@Wire
package struct PartitionResult: Codable, Sendable {
    package var error: StreamError?
    /// The size of the next batch, if that was left out because of ``Fetch/batchBytesMax``.
    package var withheldBytes: Int?
    /// The number of the partition's stream.
    var stream = 0
    /// The first offset that the partition keeps; −1 if the partition does not exist.
    package var start = -1
    /// The offset of the partition's next record; −1 if the partition does not exist.
    package var end = -1
    /// The first offset of an appended batch, or the offset that a search has found; otherwise −1.
    package var offset = -1
    /// The time of the record that a search has found; otherwise −1.
    package var time = -1
    /// The batches that a fetch has read, one after the other.
    package var bytes: [UInt8] = []

    package init(error: StreamError? = nil) { self.error = error }
}

extension PartitionResult {
    /// Returns the result, or throws its error.
    func checked() throws(StreamError) -> PartitionResult {
        if let error { throw error }
        return self
    }
}
