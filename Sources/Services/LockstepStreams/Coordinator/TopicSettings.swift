import Lockstep

/// The settings of a topic, by Kafka's names. Times are in milliseconds.
@Wire
package struct TopicSettings: Codable, Sendable {
    /// Every setting, with its default.
    package static let defaults: [String: String] = [
        "cleanup.policy": "delete", "compression.type": "producer", "delete.retention.ms": "86400000",
        "file.delete.delay.ms": "60000",
        "flush.messages": "1", "flush.ms": "0", "index.interval.bytes": "4096", "max.compaction.lag.ms": "\(Int.max)",
        "max.message.bytes": "\(RecordBatch.bytesMax)", "message.timestamp.after.max.ms": "\(Int.max)",
        "message.timestamp.before.max.ms": "\(Int.max)", "message.timestamp.difference.max.ms": "\(Int.max)",
        "message.timestamp.type": "CreateTime", "min.cleanable.dirty.ratio": "0.5", "min.compaction.lag.ms": "0",
        "min.insync.replicas": "1",
        "preallocate": "false", "remote.storage.enable": "false", "retention.bytes": "-1", "retention.ms": "604800000",
        "retention.records": "-1",
        "segment.bytes": "67108864", "segment.index.bytes": "10485760", "segment.jitter.ms": "0",
        "segment.ms": "604800000",
        "unclean.leader.election.enable": "false",
    ]
    /// Settings that only Kafka has, with their defaults there. Tools that copy a topic may name them.
    private static let foreign = [
        "compression.gzip.level": "-1", "compression.lz4.level": "9", "compression.zstd.level": "3",
        "follower.replication.throttled.replicas": "",
        "leader.replication.throttled.replicas": "", "local.retention.bytes": "-2", "local.retention.ms": "-2",
        "message.downconversion.enable": "true",
        "message.format.version": "3.0-IV1", "remote.log.copy.disable": "false",
        "remote.log.delete.on.disable": "false",
    ]
    /// The most bytes of a value. No valid value needs as many.
    private static let valueBytesMax = 100

    /// The settings that were set for this topic.
    package private(set) var own: [String: String]

    private(set) var retention = Retention()
    /// Nil if batches keep the compression of their producers.
    private(set) var codec: Codec?
    private(set) var usesLogAppendTime = false
    private(set) var batchBytesMax = 0
    private var timeBeforeMax = Int.max
    private var timeAfterMax = Int.max
    private(set) var tombstoneLifetime = 0
    private(set) var dirtyRatioMin = 0.0
    private(set) var compactionLagMin = 0
    private(set) var compactionLagMax = 0
    /// The size and the age from which new records are worth a compaction. In Kafka, their segment would end then.
    private(set) var segmentBytes = 0
    private(set) var segmentAge = 0

    /// Throws for an unknown name, and for a value that would not take effect.
    package init(_ own: [String: String]) throws(StreamError) {
        self.own = own
        for (name, value) in Self.defaults.merging(own, uniquingKeysWith: { $1 }).sorted(by: <) {
            try set(name, to: value)
        }
        guard compactionLagMin <= compactionLagMax else {
            throw .invalidSetting("min.compaction.lag.ms must not be above max.compaction.lag.ms.")
        }
    }

    package var recompresses: Bool { codec != nil }
    /// True if the last value of each key stays for ever.
    package var isOnlyCompacted: Bool { retention.inEffect == .compacted }
    var isCompacted: Bool { retention.cleanupPolicy != nil }

    private mutating func set(_ name: String, to text: String) throws(StreamError) {
        let value = text.utf8.count <= Self.valueBytesMax ? text.split(separator: " ").joined(separator: " ") : ""
        func refusal(_ expected: String) -> StreamError {
            .invalidSetting("\(name) is \"\(text.prefix(Self.valueBytesMax))\"; it must be \(expected).")
        }
        func number(from least: Int = 0, to most: Int = .max) throws(StreamError) -> Int {
            guard let number = Int(value), (least...most).contains(number) else {
                throw refusal("a number from \(least) to \(most)")
            }
            return number
        }
        // Kafka allows the limit 0, and a retention does not.
        func limit() throws(StreamError) -> Int? { try number(from: -1) < 0 ? nil : max(1, number()) }
        func check(_ value: String, isAmong choices: [String]) throws(StreamError) {
            guard choices.contains(value) else { throw refusal(choices.joined(separator: " or ")) }
        }

        switch name {
        case "retention.ms": retention.age = try limit().map { .milliseconds($0) }
        case "retention.bytes": retention.bytes = try limit()
        case "retention.records": retention.records = try limit()
        case "cleanup.policy":
            let policy = Set(value.filter { $0 != " " }.split(separator: ",")).sorted().joined(separator: ",")
            try check(policy, isAmong: ["delete", "compact", "compact,delete"])
            retention.cleanupPolicy = policy == "delete" ? nil : policy
        case "compression.type":
            try check(value, isAmong: ["producer"] + Codec.allCases.map { "\($0)" })
            codec = Codec.allCases.first { "\($0)" == value }
        case "max.message.bytes": batchBytesMax = try number(to: RecordBatch.bytesMax)
        case "message.timestamp.type":
            try check(value, isAmong: ["CreateTime", "LogAppendTime"])
            usesLogAppendTime = value == "LogAppendTime"
        case "message.timestamp.before.max.ms": timeBeforeMax = try min(timeBeforeMax, number())
        case "message.timestamp.after.max.ms": timeAfterMax = try min(timeAfterMax, number())
        case "message.timestamp.difference.max.ms":
            timeBeforeMax = try min(timeBeforeMax, number())
            timeAfterMax = try min(timeAfterMax, number())
        case "delete.retention.ms": tombstoneLifetime = try number()
        case "min.compaction.lag.ms": compactionLagMin = try number()
        case "max.compaction.lag.ms": compactionLagMax = try number(from: 1)
        case "min.cleanable.dirty.ratio":
            guard let ratio = Double(value), (0...1).contains(ratio) else { throw refusal("between 0 and 1") }
            dirtyRatioMin = ratio
        case "segment.bytes": segmentBytes = try number(from: 1)
        case "segment.ms": segmentAge = try number(from: 1)
        // The server compares this with its number of replicas.
        case "min.insync.replicas": _ = try number(from: 1)
        case "unclean.leader.election.enable", "remote.storage.enable":
            try check(value.lowercased(), isAmong: ["false"])
        // No client can tell these values apart: they tune Kafka's files, or ask for syncs that each write gets.
        case "file.delete.delay.ms", "flush.messages", "flush.ms", "index.interval.bytes", "segment.index.bytes",
            "segment.jitter.ms":
            _ = try number()
        case _ where Self.foreign[name] != nil:
            guard text == Self.foreign[name] else { throw refusal("left out, because it is not supported") }
        case "preallocate": try check(value.lowercased(), isAmong: ["false", "true"])
        default:
            throw .invalidSetting(
                "A topic has no setting \"\(name.prefix(Self.valueBytesMax))\". Correct the name, or leave the setting out."
            )
        }
    }

    func check(batchBytes: Int) throws(StreamError) {
        guard batchBytes <= batchBytesMax else { throw .batchTooLarge(bytes: batchBytes) }
    }

    func check(_ times: ClosedRange<Int>, at now: Int) throws(StreamError) {
        guard !usesLogAppendTime else { return }
        guard times.lowerBound >= now - timeBeforeMax else { throw .invalidTimestamp(times.lowerBound) }
        guard times.upperBound - now <= timeAfterMax else { throw .invalidTimestamp(times.upperBound) }
    }
}

extension Retention {
    /// Writes this retention into the settings of a topic.
    func apply(to own: inout [String: String]) {
        let values = [
            "retention.ms": "\(age?.wholeMilliseconds ?? -1)", "retention.bytes": "\(bytes ?? -1)",
            "retention.records": "\(records ?? -1)", "cleanup.policy": cleanupPolicy ?? "delete",
        ]
        for (name, value) in values { own[name] = value == TopicSettings.defaults[name] ? nil : value }
    }

    /// The settings of a topic that has only this retention.
    var settings: TopicSettings {
        get throws(StreamError) {
            var own: [String: String] = [:]
            apply(to: &own)
            return try TopicSettings(own)
        }
    }
}
