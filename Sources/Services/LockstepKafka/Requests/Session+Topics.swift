import Lockstep
import LockstepStreams

// The requests about the cluster and its topics.
extension Session {
    /// The number of nodes that make a majority.
    var quorum: Int { log.group.members.count / 2 + 1 }

    func metadata(_ request: Request) async throws {
        let version = request.version
        var names = try request.input.optionalArray { try $0.string() }
        // Null asks for all topics. Version 0 has no null, and asks for all topics with an empty array.
        if version == 0, names == [] { names = nil }
        let allowAutoTopicCreation = version >= 4 ? try request.input.bool() : true

        let topics = try await describeTopics(names, createsMissing: allowAutoTopicCreation)
        let brokers = try await broker.entries()

        request.writeThrottleTime(since: 3)
        request.output.array(brokers) { output, entry in
            output.broker(entry)
            if version >= 1 { output.string(nil) }  // rack
        }
        if version >= 2 { request.output.string(broker.node.configuration.cluster) }  // cluster_id
        if version >= 1 { request.output.int32(brokers[0].id) }  // controller_id
        request.output.array(topics) { output, topic in
            let partitionCount = topic.stream.value?.partitionCount ?? 0
            output.errorCode(topic.stream.failure)
            output.string(topic.name)
            if version >= 1 { output.bool(false) }  // is_internal
            output.array(0..<partitionCount) { output, partitionIndex in
                output.errorCode(nil)
                output.int32(partitionIndex)
                output.int32(brokers.leader(of: partitionIndex, in: topic.name).id)  // leader_id
                if version >= 7 { output.int32(-1) }  // leader_epoch
                output.array(brokers) { $0.int32($1.id) }  // replica_nodes
                output.array(brokers) { $0.int32($1.id) }  // isr_nodes
                if version >= 5 { output.emptyArray() }  // offline_replicas
            }
            if version >= 8 { output.unknownAuthorizedOperations() }  // topic_authorized_operations
        }
        if version >= 8 { request.output.unknownAuthorizedOperations() }  // cluster_authorized_operations
    }

    /// Returns the stream or the error for each of some names. For nil it returns all streams.
    private func describeTopics(_ names: [String]?, createsMissing: Bool) async throws
        -> [(name: String, stream: Result<StreamDescription, Refusal>)]
    {
        let distinctNames = names.map { Set($0).sorted() }
        let present = try await log.describe(distinctNames)
        var topics = present.map { (name: $0.name, stream: Result<_, Refusal>.success($0)) }
        let missing = Set(distinctNames ?? []).subtracting(present.map(\.name))
        for name in missing.sorted() {
            let stream = try await attempt {
                guard createsMissing else { throw StreamError.noSuchStream(name) }
                return try await broker.streams.open(
                    name, partitions: broker.defaultPartitionCount, retention: .standard)
            }
            topics.append((name, stream))
        }
        return topics
    }

    func createTopics(_ request: Request) async throws {
        let topics = try request.input.array(readCreatableTopic)
        try request.input.skip(Int32.self, "timeout_ms")
        let validateOnly = request.version >= 1 ? try request.input.bool() : false

        request.writeThrottleTime(since: 2)
        request.output.int32(topics.count)  // topics
        for (name, partitionCount, configs) in topics {
            let refusal = try await attempt {
                let retention = try Retention.standard.applying(configs, quorum: quorum)
                _ = try await log.create(name, partitionCount: partitionCount, retention, isTrial: validateOnly)
            }.failure
            request.output.string(name)
            request.output.errorCode(refusal)
            if request.version >= 1 { request.output.errorMessage(refusal) }
        }
    }

    /// Reads one topic of `CreateTopics`. Every member has every partition, so the number and the placement of replicas are ignored.
    private func readCreatableTopic(_ input: inout ByteReader) throws
        -> (name: String, partitionCount: Int, configs: [TopicSetting])
    {
        let name = try input.string()
        let numPartitions = try input.int32()
        try input.skip(Int16.self, "replication_factor")
        let assignments = try input.array { input in
            let partitionIndex = try input.int32()
            let brokerIDs = try input.array { try $0.int32() }
            return (partitionIndex, brokerIDs)
        }
        let configs = try input.array { TopicSetting(name: try $0.string(), value: try $0.optionalString()) }
        guard numPartitions == -1 else { return (name, numPartitions, configs) }
        return (name, assignments.isEmpty ? broker.defaultPartitionCount : assignments.count, configs)
    }

    func deleteTopics(_ request: Request) async throws {
        request.writeThrottleTime(since: 1)
        try await answerEachName(of: request) { name in try await log.delete(name) }
    }

    /// Reads an array of names, makes a call for each name, and writes an array of the names with the errors of their calls.
    func answerEachName(of request: Request, _ call: (String) async throws -> Void) async throws {
        let names = try request.input.array { try $0.string() }
        request.output.int32(names.count)
        for name in names {
            let refusal = try await attempt { try await call(name) }.failure
            request.output.string(name)
            request.output.errorCode(refusal)
        }
    }
}
