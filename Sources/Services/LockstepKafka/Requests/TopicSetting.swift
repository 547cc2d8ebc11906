import Lockstep
import LockstepStreams

/// A setting of a topic. No value means the default.
struct TopicSetting {
    let name: String
    let value: String?

    /// The settings that the streams have with one value only.
    private static let fixed = [
        "max.message.bytes": "\(RecordBatch.bytesMax)", "message.timestamp.type": "CreateTime",
        "compression.type": "producer", "unclean.leader.election.enable": "false", "remote.storage.enable": "false",
        "message.timestamp.difference.max.ms": "\(Int64.max)", "message.timestamp.before.max.ms": "\(Int64.max)",
        "message.timestamp.after.max.ms": "\(Int64.max)", "max.compaction.lag.ms": "\(Int64.max)",
    ]

    /// The settings that any value fulfills: they tune Kafka's files, ask for syncs that each write gets anyway, or delay a
    /// compaction that never runs.
    private static let fulfilled: Set<String> = [
        "segment.bytes", "segment.ms", "segment.jitter.ms", "segment.index.bytes", "index.interval.bytes",
        "preallocate", "file.delete.delay.ms", "flush.messages", "flush.ms", "min.compaction.lag.ms",
        "min.cleanable.dirty.ratio", "delete.retention.ms",
    ]

    /// Throws unless the streams already behave as the setting asks.
    ///
    /// - Parameter quorum: The number of nodes that make a majority.
    func checkFulfilled(quorum: Int) throws {
        if name == "min.insync.replicas" {
            guard let value else { return }
            guard let count = Int(value), (1...quorum).contains(count) else {
                throw Refusal(
                    .invalidConfig,
                    "\(name) is \"\(value)\", but writes go on with a majority of the nodes. Set 1 to \(quorum).")
            }
        } else if let only = Self.fixed[name] {
            guard let value, value != only else { return }
            throw Refusal(
                .invalidConfig, "\(name) is \"\(value)\", but only \"\(only)\" is supported. Leave the setting out.")
        } else if !Self.fulfilled.contains(name) {
            throw Refusal(
                .invalidConfig, "A topic has no setting \"\(name)\". Correct the name, or leave the setting out.")
        }
    }

    /// Returns the value as a limit; nil for −1, which means no limit.
    func limit(default defaultLimit: Int?) throws -> Int? {
        guard let value else { return defaultLimit }
        guard let number = Int(value), number >= -1 else {
            throw Refusal(.invalidConfig, "\(name) is \"\(value)\"; it must be a number, or -1.")
        }
        // Kafka allows the limit 0, and a retention does not.
        return number < 0 ? nil : max(1, number)
    }
}

extension Retention {
    /// The retention as the settings of a topic.
    var settings: [TopicSetting] {
        func limit(_ name: String, _ value: Int?) -> TopicSetting {
            TopicSetting(name: name, value: String(value ?? -1))
        }
        return [
            limit("retention.ms", age?.wholeMilliseconds),
            limit("retention.bytes", bytes),
            limit("retention.records", records),
            limit("max.message.bytes", RecordBatch.bytesMax),
            TopicSetting(name: "cleanup.policy", value: cleanupPolicy ?? "delete"),
        ]
    }

    /// Returns the retention after some settings. Throws for a setting that would not take effect.
    func applying(_ settings: [TopicSetting], quorum: Int) throws -> Retention {
        try settings.reduce(into: self) { retention, setting in
            switch setting.name {
            case "retention.ms":
                let milliseconds = try setting.limit(default: Self.standard.age?.wholeMilliseconds)
                retention.age = milliseconds.map { .milliseconds($0) }
            case "retention.bytes": retention.bytes = try setting.limit(default: nil)
            case "retention.records": retention.records = try setting.limit(default: nil)
            case "cleanup.policy":
                let parts = setting.value?.split(separator: ",").map { $0.filter { $0 != " " } } ?? ["delete"]
                guard !parts.isEmpty, parts.allSatisfy(["compact", "delete"].contains) else {
                    throw Refusal(.invalidConfig, "cleanup.policy must be \"delete\", \"compact\" or both.")
                }
                retention.cleanupPolicy = parts.contains("compact") ? Set(parts).sorted().joined(separator: ",") : nil
            default: try setting.checkFulfilled(quorum: quorum)
            }
        }
    }
}
