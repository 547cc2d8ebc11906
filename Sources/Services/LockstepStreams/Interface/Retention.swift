import Lockstep

/// The limits at which each partition of a stream removes its oldest records, whether they have been read or not.
@Wire
public struct Retention: Codable, Sendable, Hashable {
    /// The most records of a partition, among which the end of each transaction counts as one; nil for no limit.
    public var records: Int?
    /// The most bytes of a partition; nil for no limit. Whole batches are removed, and the newest batch stays.
    public var bytes: Int?
    /// The time for which a record is kept after the stream has stored it; nil for no limit. A record may stay a second longer.
    public var age: Duration?

    /// Kafka's `cleanup.policy`; nil for `delete`.
    package var cleanupPolicy: String?

    /// The limits that apply.  A topic that is only compacted has none.
    var inEffect: Retention { cleanupPolicy == "compact" ? .compacted : self }

    /// Creates a retention. Without arguments, it keeps all records.
    public init(records: Int? = nil, bytes: Int? = nil, age: Duration? = nil) {
        self.records = records
        self.bytes = bytes
        self.age = age
    }

    /// Seven days and no other limit, as in Kafka.
    public static let standard = Retention(age: .seconds(7 * 86_400))

    /// Keeps the last record of each key for ever, and removes the earlier records in the background.
    public static var compacted: Retention {
        var retention = Retention()
        retention.cleanupPolicy = "compact"
        return retention
    }

    /// Throws unless each limit is positive.
    func check() throws(StreamError) {
        if let records, records <= 0 { throw .invalidRetention }
        if let bytes, bytes <= 0 { throw .invalidRetention }
        if let age, age <= .zero { throw .invalidRetention }
    }

    /// Throws also for a limit that the compaction would put out of effect.
    func checkTakesEffect() throws(StreamError) {
        try check()
        guard inEffect == self else {
            throw .invalidSetting(
                "A compacted stream has no limits. For both, set cleanup.policy to \"compact,delete\".")
        }
    }

    func isExceeded(byRecords count: Int) -> Bool {
        guard let records else { return false }
        return count > records
    }

    func isExceeded(byBytes count: Int) -> Bool {
        guard let bytes else { return false }
        return count > bytes
    }
}

extension Duration {
    /// About a hundred years. A time since 1970 plus this much cannot overflow.
    private static let millisecondsMax = 3.2e12

    /// The milliseconds, rounded up, and at most a hundred years.
    package var wholeMilliseconds: Int {
        let milliseconds = (self / .milliseconds(1)).rounded(.up)
        return Int(max(0, min(milliseconds, Self.millisecondsMax)))
    }
}
