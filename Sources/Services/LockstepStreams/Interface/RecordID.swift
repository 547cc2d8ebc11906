/// The place of a record in its stream.
public struct RecordID: Sendable, Hashable, Codable {
    /// The index of the partition, from 0.
    public let partition: Int
    /// The number of earlier records and ends of transactions in the partition, including those that were removed.
    public let offset: Int
}
