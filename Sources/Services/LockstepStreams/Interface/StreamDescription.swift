import Lockstep

/// The name and the settings of a stream.
@Wire
public struct StreamDescription: Codable, Sendable {
    /// The name, which is also the name of the topic for Kafka clients.
    public let name: String
    /// The number of partitions, which never changes.
    public let partitionCount: Int
    /// The limits of each partition.
    public internal(set) var retention: Retention
    /// The identity of the stream. A later stream of the same name has another number.
    let number: Int
    /// The producers up to this number may have written to a deleted stream of this name.
    let lastEarlierProducer: Int
    /// The timer that applies the retention.
    var alarm = Alarm()

    var partitions: [PartitionID] { (0..<partitionCount).map { PartitionID(stream: number, index: $0) } }

    /// Returns true for the names that Kafka allows.
    static func isValid(_ name: String) -> Bool {
        let hasValidLength = (1...249).contains(name.utf8.count)
        let hasValidCharacters = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
        return hasValidLength && hasValidCharacters && name != "." && name != ".."
    }
}
