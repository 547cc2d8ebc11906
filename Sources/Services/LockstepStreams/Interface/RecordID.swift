/// The place of a record in its stream.
public struct RecordID: Sendable, Hashable, Codable {
    /// The index of the partition, from 0.
    public let partition: Int
    /// The number of earlier records in the partition, including those that the retention has removed.
    public let offset: Int
}
