import Lockstep
import LockstepStreams

// The requests about the cluster and its topics.
extension Session {
    func describeCluster(_ request: Request) async throws {
        let version = request.version
        let named = try request.input.optionalArray { try $0.string() }.flatMap {
            version == 0 && $0.isEmpty ? nil : Set($0).sorted()
        }
        let creates = try version < 4 || request.input.int8() != 0
        let present = try await log.describe(named)
        var topics = present.map { (name: $0.name, stream: Result<_, Refusal>.success($0)) }
        for name in Set(named ?? []).subtracting(present.map(\.name)).sorted() {
            let stream = try await attempt {
                guard creates else { throw StreamError.noSuchStream(name) }
                return try await broker.streams.open(name, partitions: broker.usualPartitionCount, retention: .standard)
            }
            topics.append((name, stream))
        }
        let brokers = try await broker.entries()
        request.writeThrottle(since: 3)
        request.output.array(brokers) { output, entry in
            output.broker(entry)
            if version >= 1 { output.string(nil) }
        }
        if version >= 2 { request.output.string(broker.node.configuration.cluster) }
        if version >= 1 { request.output.int32(brokers[0].id) }
        request.output.array(topics) { output, topic in
            output.code(topic.stream.failure)
            output.string(topic.name)
            if version >= 1 { output.int8(0) }
            output.array(0..<(topic.stream.value?.partitionCount ?? 0)) { output, index in
                output.code(nil)
                output.int32(index)
                output.int32(brokers[(Broker.hash(topic.name) + index) % brokers.count].id)
                if version >= 7 { output.int32(-1) }
                // All replicas are in sync, and none is offline.
                for _ in 0..<2 { output.array(brokers) { $0.int32($1.id) } }
                if version >= 5 { output.int32(0) }
            }
            if version >= 8 { output.unknownOperations() }
        }
        if version >= 8 { request.output.unknownOperations() }
    }

    func createTopics(_ request: Request) async throws {
        let topics = try request.input.array { input in
            // Every member has every partition, so the number of replicas and their placement are ignored.
            let name = try input.string()
            let count = try input.int32()
            let _ = try input.int16()
            let placed = try input.array { (try $0.int32(), try $0.array { try $0.int32() }) }
            let settings = try input.array { TopicSetting(name: try $0.string(), value: try $0.optionalString()) }
            return (
                name: name, count: count != -1 ? count : placed.isEmpty ? broker.usualPartitionCount : placed.count,
                settings: settings
            )
        }
        _ = try request.input.int32()
        let isTrial = try request.version >= 1 && request.input.int8() != 0
        request.writeThrottle(since: 2)
        request.output.int32(topics.count)
        for (name, count, settings) in topics {
            let refusal = try await attempt {
                try await log.create(
                    name, partitionCount: count, Retention.standard.applying(settings, quorum: quorum), isTrial: isTrial
                )
            }.failure
            request.output.string(name)
            request.output.code(refusal)
            if request.version >= 1 { request.output.string(refusal?.message) }
        }
    }

    func deleteTopics(_ request: Request) async throws {
        request.writeThrottle(since: 1)
        try await answerEachName(of: request) { try await log.delete($0) }
    }

    /// Reads a list of names, and writes each name with the error of a call.
    func answerEachName(of request: Request, _ call: (String) async throws -> Void) async throws {
        let names = try request.input.array { try $0.string() }
        request.output.int32(names.count)
        for name in names {
            let refusal = try await attempt { try await call(name) }.failure
            request.output.string(name)
            request.output.code(refusal)
        }
    }

    // MARK: - Settings

    /// The type of resource that is a topic.
    private static let topicResource = 2

    private var quorum: Int { log.group.members.count / 2 + 1 }

    private func retention(of name: String) async throws -> Retention {
        guard let stream = try await log.describe([name]).first else { throw StreamError.noSuchStream(name) }
        return stream.retention
    }

    func describeConfigs(_ request: Request) async throws {
        let resources = try request.input.array {
            (type: try $0.int8(), name: try $0.string(), keys: try $0.optionalArray { try $0.string() })
        }
        request.writeThrottle()
        request.output.int32(resources.count)
        for (type, name, keys) in resources {
            let settings = try await attempt {
                type == Self.topicResource
                    ? try await retention(of: name).settings
                    : [TopicSetting(name: "message.max.bytes", value: "\(RecordBatch.bytesMax)")]
            }
            request.output.resource(type, name, settings.failure)
            let chosen = (settings.value ?? []).filter { keys?.isEmpty != false || keys?.contains($0.name) == true }
            request.output.array(chosen) { [version = request.version] output, setting in
                output.string(setting.name)
                output.string(setting.value)
                // The setting is not read-only, belongs to the topic, is no secret, and has no synonyms.
                for flag in [0, min(version, 1), 0] { output.int8(flag) }
                if version >= 1 { output.int32(0) }
            }
        }
    }

    func alterConfigs(_ request: Request) async throws {
        let resources = try request.input.array { input in
            (
                type: try input.int8(), name: try input.string(),
                settings: try input.array { input in
                    let name = try input.string()
                    let operation = try input.int8()
                    let value = try input.optionalString()
                    return (
                        setting: TopicSetting(name: name, value: operation == 1 ? nil : value), editsList: operation > 1
                    )
                }
            )
        }
        let isTrial = try request.input.int8() != 0
        request.writeThrottle()
        request.output.int32(resources.count)
        for (type, name, settings) in resources {
            let refusal = try await attempt {
                guard type == Self.topicResource else {
                    throw Refusal(.invalidRequest, "Only the settings of topics can be changed.")
                }
                guard !settings.contains(where: \.editsList) else {
                    throw Refusal(.invalidConfig, "Set the whole value instead of a part.")
                }
                let changed = try await retention(of: name).applying(settings.map(\.setting), quorum: quorum)
                if !isTrial { try await log.setRetention(of: name, to: changed) }
            }.failure
            request.output.resource(type, name, refusal)
        }
    }
}

/// A setting of a topic. No value means the default.
private struct TopicSetting {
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
        "preallocate",
        "file.delete.delay.ms", "flush.messages", "flush.ms", "min.compaction.lag.ms", "min.cleanable.dirty.ratio",
        "delete.retention.ms",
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
    func limit(default usual: Int?) throws -> Int? {
        guard let value else { return usual }
        guard let number = Int(value), number >= -1 else {
            throw Refusal(.invalidConfig, "\(name) is \"\(value)\"; it must be a number, or -1.")
        }
        return number < 0 ? nil : max(1, number)
    }
}

extension Retention {
    fileprivate var settings: [TopicSetting] {
        [
            ("retention.ms", age?.wholeMilliseconds), ("retention.bytes", bytes), ("retention.records", records),
            ("max.message.bytes", RecordBatch.bytesMax),
        ]
        .map { TopicSetting(name: $0, value: "\($1 ?? -1)") } + [
            TopicSetting(name: "cleanup.policy", value: cleanupPolicy ?? "delete")
        ]
    }

    /// Returns the retention after some settings. Throws for a setting that would not take effect.
    fileprivate func applying(_ settings: [TopicSetting], quorum: Int) throws -> Retention {
        try settings.reduce(into: self) { retention, setting in
            switch setting.name {
            case "retention.ms":
                retention.age = try setting.limit(default: Self.standard.age?.wholeMilliseconds).map {
                    .milliseconds($0)
                }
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

extension ByteWriter {
    mutating func broker(_ entry: BrokerList.Entry?) {
        int32(entry?.id ?? -1)
        string(entry?.address.host ?? "")
        int32(entry?.address.port ?? -1)
    }

    /// Writes the value that says nothing about the operations that a client may perform.
    mutating func unknownOperations() { int32(Int(Int32.min)) }

    fileprivate mutating func resource(_ type: Int, _ name: String, _ refusal: Refusal?) {
        code(refusal)
        string(refusal?.message)
        int8(type)
        string(name)
    }
}
