import Lockstep
import LockstepStreams

// The requests about the cluster and its topics.
extension Session {
    func metadata(_ request: MetadataRequest) async throws -> MetadataResponse {
        var names = request.topics?.map(\.name)
        // Null asks for all topics. Version 0 has no null, and asks for all topics with an empty array.
        if header.requestAPIVersion == 0, names == [] { names = nil }
        let topics = try await find(names, createsMissing: request.allowAutoTopicCreation && broker.createsTopics)
        let placements = try await placements(of: topics.compactMap(\.topic.value))
        let roster = try await broker.roster()
        return MetadataResponse(
            brokers: (roster.running + roster.departed).map {
                .init(nodeID: $0.id, host: $0.address.host, port: $0.address.port)
            },
            clusterID: broker.node.configuration.cluster, controllerID: roster.running[0].id,
            topics: topics.map { name, topic in
                .init(
                    errorCode: topic.code, name: name,
                    partitions: (topic.value?.homes ?? []).enumerated().map {
                        roster.describe($0, of: name, on: placements[$1])
                    })
            })
    }

    /// Returns the topic or the error for each of some names. For nil it returns all topics that the user may see.
    private func find(_ names: [String]?, createsMissing: Bool) async throws -> [(
        name: String, topic: Result<Topic, Refusal>
    )] {
        guard let names else {
            return try await streams.allTopics().filter { maySee($0.name) }.map { ($0.name, .success($0)) }
        }
        let present = try await streams.topics(names)
        var found: [(name: String, topic: Result<Topic, Refusal>)] = []
        for name in Set(names).sorted() {
            let topic = try await attempt {
                if !maySee(name) { try check(.read(topic: name)) }
                if let topic = present[name] { return topic }
                guard Topic.isValid(name) else { throw StreamError.invalidName(name) }
                guard createsMissing, allows(.write(topic: name)) else { throw StreamError.noSuchStream(name) }
                return try await streams.open(name, partitions: broker.defaultPartitionCount, TopicSettings([:]))
            }
            found.append((name, topic))
        }
        return found
    }

    private func placements(of topics: [Topic]) async throws -> [Int: GroupStatus.Placement] {
        var placements: [Int: GroupStatus.Placement] = [:]
        for shard in Set(topics.flatMap(\.homes)) { placements[shard] = try await streams.placement(ofShard: shard) }
        return placements
    }

    func createTopics(_ request: CreateTopicsRequest) async throws -> CreateTopicsResponse {
        let roster = try await broker.roster()
        var response = CreateTopicsResponse()
        for topic in request.topics {
            let outcome = try await attempt {
                try check(.manage(topic: topic.name))
                guard topic.replicationFactor == -1 || (1...roster.replicaCount).contains(topic.replicationFactor)
                else {
                    throw Refusal(
                        .invalidReplicationFactor,
                        "Each partition has \(roster.replicaCount) replicas. Ask for at most that many.")
                }
                try check(assignments: topic.assignments.map(\.brokerIDs), roster)
                let own = Dictionary(topic.configs.map { ($0.name, $0.value ?? "") }) { $1 }
                try check(settings: own, roster)
                let implied = topic.assignments.isEmpty ? broker.defaultPartitionCount : topic.assignments.count
                try await streams.create(
                    topic.name, partitions: topic.numPartitions == -1 ? implied : topic.numPartitions,
                    TopicSettings(own), isTrial: request.validateOnly)
            }
            response.topics.append(
                .init(name: topic.name, errorCode: outcome.code, errorMessage: outcome.failure?.message))
        }
        return response
    }

    /// Throws unless the named brokers get the partitions anyway.
    private func check(assignments: [[Int]], _ roster: Roster) throws {
        let certain = streams.replicaCount == nil ? roster.running.map(\.id) + roster.failed : []
        guard assignments.joined().allSatisfy(certain.contains) else {
            throw Refusal(
                .invalidReplicaAssignment, "The store places the replicas itself. Give only the number of partitions.")
        }
    }

    func createPartitions(_ request: CreatePartitionsRequest) async throws -> CreatePartitionsResponse {
        let roster = try await broker.roster()
        var response = CreatePartitionsResponse()
        for topic in request.topics {
            let outcome = try await attempt {
                try check(.manage(topic: topic.name))
                try check(assignments: topic.assignments.map(\.brokerIDs), roster)
                try await streams.grow(streams.topic(topic.name), to: topic.count, isTrial: request.validateOnly)
            }
            response.results.append(
                .init(name: topic.name, errorCode: outcome.code, errorMessage: outcome.failure?.message))
        }
        return response
    }

    func deleteTopics(_ request: DeleteTopicsRequest) async throws -> DeleteTopicsResponse {
        var response = DeleteTopicsResponse()
        for name in request.topicNames {
            let outcome = try await attempt {
                try check(.manage(topic: name))
                try await streams.delete(name)
            }
            response.responses.append(.init(name: name, errorCode: outcome.code))
        }
        return response
    }

    /// Returns the sizes of the partitions of which this node has a replica.
    func describeLogDirs(_ request: DescribeLogDirsRequest) async throws -> DescribeLogDirsResponse {
        let wanted = request.topics.map {
            Set($0.flatMap { topic in topic.partitions.map { PartitionName(topic.topic, $0) } })
        }
        let topics = try await find(request.topics?.map(\.topic), createsMissing: false).compactMap(\.topic.value)
        let configuration = broker.node.configuration
        let local = try await placements(of: topics).filter { $0.value.replicas.contains(configuration.name) }
        let partitions = topics.flatMap { zip($0.homes, $0.partitions) }.filter {
            local[$0] != nil && wanted?.contains($1.name) != false
        }.map(\.1)
        var sizes: [String: [DescribeLogDirsResponse.Partition]] = [:]
        for case (let partition, .success(let result)) in zip(
            partitions, try await streams.offsets(of: partitions, within: Self.readTimeout))
        {
            sizes[partition.name.stream, default: []].append(
                .init(partitionIndex: partition.name.index, partitionSize: result.byteCount))
        }
        return .init(results: [
            .init(logDir: configuration.dataDirectory ?? "", topics: sizes.map { .init(name: $0, partitions: $1) })
        ])
    }
}
