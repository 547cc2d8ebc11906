import Lockstep

/// A named value beside the value of a record, as in Kafka.
@Wire
public struct RecordHeader: Codable, Sendable, Hashable {
    /// The name, which may occur several times in a record.
    public let name: String
    /// The bytes; nil for Kafka's null.
    public let value: [UInt8]?

    /// Creates a header.
    public init(_ name: String, value: [UInt8]?) {
        self.name = name
        self.value = value
    }
}
