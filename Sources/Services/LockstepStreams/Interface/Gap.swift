/// Consecutive records that a reader does not get.
public struct Gap: Codable, Sendable, Hashable {
    /// The reasons for a gap.
    public enum Reason: String, Codable, Sendable {
        /// The retention or an operator has removed the records before they were read.
        case removed
        /// The compaction has removed tombstones that the reader has not read. The reader's copy of the partition may still contain deleted keys.
        ///
        /// No other record is missing, so ``Gap/offsets`` is the empty range at the reader's next offset.
        case tombstonesExpired
        /// The value is not of the reader's type. A reader of `[UInt8]` can read it.
        case undecodable
    }

    /// The index of the partition.
    public let partition: Int
    /// The offsets of the records.
    public let offsets: Range<Int>
    /// The reason why the reader does not get the records.
    public let reason: Reason
}
