import Lockstep

/// The limits at which each partition of a stream removes its oldest records, whether they have been read or not.
@Wire
public struct Retention: Codable, Sendable, Hashable {
    /// The most records of a partition; nil for no limit.
    public var records: Int?
    /// The most bytes of a partition; nil for no limit. Whole batches are removed, and the newest batch stays.
    public var bytes: Int?
    /// The time for which a record is kept after the stream has stored it; nil for no limit. A record may stay a second longer.
    public var age: Duration?

    /// Kafka's `cleanup.policy`; nil for `delete`.
    package var cleanupPolicy: String?

    /// The limits that apply. A compacted topic keeps the last value of each key for ever, and keeping all values does that too.
    var inEffect: Retention { cleanupPolicy == "compact" ? Retention() : self }

    /// Creates a retention. Without arguments, it keeps all records.
    public init(records: Int? = nil, bytes: Int? = nil, age: Duration? = nil) {
        self.records = records
        self.bytes = bytes
        self.age = age
    }

    /// Seven days and no other limit, as in Kafka.
    public static let standard = Retention(age: .seconds(7 * 86_400))

    func check() throws(StreamError) {
        guard records ?? 1 > 0, bytes ?? 1 > 0, age ?? .seconds(1) > .zero else { throw .invalidRetention }
    }
}

/// The name and the settings of a stream.
@Wire
public struct StreamDescription: Codable, Sendable {
    /// The name, which is also the name of the topic for Kafka clients.
    public let name: String
    /// The number of partitions, which never changes.
    public let partitionCount: Int
    /// The limits of each partition.
    public internal(set) var retention: Retention
    let number: Int
    /// The producers up to this number may have written to a deleted stream of this name.
    let lastEarlierProducer: Int
    var alarm = Alarm()

    var partitions: [PartitionID] { (0..<partitionCount).map { PartitionID(stream: number, index: $0) } }

    /// Returns true for the names that Kafka allows.
    static func isValid(_ name: String) -> Bool {
        (1...249).contains(name.utf8.count) && name != "." && name != ".."
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }
}

extension Duration {
    /// The milliseconds, rounded up, and at most a hundred years.
    package var wholeMilliseconds: Int { Int(max(0, min((self / .milliseconds(1)).rounded(.up), 3.2e12))) }
}
