import Lockstep

/// The partitions and the positions that a producer changes together.
@Wire
struct Transaction: Codable, Sendable {
    /// The records that a partition has refused, up to a sequence number; nil if their batch could not be read.
    @Wire
    struct RefusedRecords: Codable, Sendable {
        let partition: PartitionID
        let endSequence: Int?

        /// Returns true if the records up to a sequence number include these records. The numbers wrap around after 31 bits.
        func areCovered(by sequence: Int) -> Bool {
            endSequence.map { (sequence &- $0) & Int(Int32.max) < 1 << 30 } == true
        }
    }

    /// The coordinator's stamp of the beginning.
    let number: Int
    let producer: ProducerEpoch
    var partitions: [PartitionAddress] = []
    var groups: [String] = []
    var positions: [GroupPosition] = []
    var refused: [RefusedRecords] = []
}
