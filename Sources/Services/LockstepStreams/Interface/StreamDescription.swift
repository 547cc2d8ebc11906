/// The name and the settings of a stream.
public struct StreamDescription: Codable, Sendable {
    /// The name, which is also the name of the topic for Kafka clients.
    public let name: String
    /// The number of partitions.
    public let partitionCount: Int
    /// The limits of each partition.
    public let retention: Retention
}
