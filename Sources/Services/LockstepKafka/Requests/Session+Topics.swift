import Lockstep
import LockstepStreams

// The requests about the cluster and its topics.
extension Session {
    /// Returns the names of streams by their numbers, without the streams that were deleted before this client first used them.
    func names(ofStreams numbers: [Int]) async throws -> [Int: String] {
        if numbers.contains(where: { topicNames[$0] == nil }) {
            let wanted = Set(numbers)
            let present = try await streams.allTopics().filter {
                wanted.contains($0.number) || topicNames[$0.number] != nil
            }
            topicNames = Dictionary(uniqueKeysWithValues: present.map { ($0.number, $0.name) })
        }
        return topicNames
    }

    /// Gives the topics that a request names by their IDs their names. The name of an unknown ID stays empty.
    func resolve(_ topics: [TopicReference]) async throws -> [TopicReference] {
        let names = try await names(ofStreams: topics.compactMap { $0.id?.stream })
        return topics.map { topic in
            guard let number = topic.id?.stream, let name = names[number] else { return topic }
            return TopicReference(name: name, id: topic.id)
        }
    }

    /// Returns the present topic for each of some IDs; nil for an ID that no topic has.
    private func topics(withIDs ids: [TopicID]) async throws -> [Topic?] {
        guard !ids.isEmpty else { return [] }
        let references = try await resolve(ids.map { TopicReference(id: $0) })
        let present = try await streams.topics(references.map(\.name))
        return references.map { $0.find(in: present) }
    }

    func metadata(_ request: MetadataRequest) async throws -> MetadataResponse {
        // Null asks for all topics. Version 0 has no null, and asks for all topics with an empty array.
        let asked = header.requestAPIVersion == 0 && request.topics?.isEmpty == true ? nil : request.topics
        let ids = Array(Set(asked?.map(\.topicID) ?? []).subtracting([.zero]))
        let identified = zip(ids, try await topics(withIDs: ids)).map { (id: $0, topic: $1) }
        let visible = identified.compactMap(\.topic).filter { maySee($0.name) }.sorted { $0.name < $1.name }
        let named = try await find(
            asked?.filter { $0.topicID == .zero }.map(\.name),
            createsMissing: request.allowAutoTopicCreation && broker.createsTopics)
        let topics = named + visible.map { (name: $0.name, topic: Result<Topic, Refusal>.success($0)) }
        let placements = try await placements(of: topics.compactMap(\.topic.value))
        let roster = try await broker.roster()
        let described = topics.map { name, topic in
            MetadataResponse.Topic(
                errorCode: topic.code, name: name, topicID: .of(topic.value),
                partitions: (topic.value?.homes ?? []).enumerated().map {
                    roster.describe($0, of: name, on: placements[$1])
                })
        }
        let refused = identified.filter { $0.topic.map { maySee($0.name) } != true }.map { id, topic in
            MetadataResponse.Topic(
                errorCode: topic == nil ? .unknownTopicID : .topicAuthorizationFailed,
                name: header.requestAPIVersion >= 12 ? nil : "", topicID: id)
        }
        return MetadataResponse(
            brokers: (roster.running + roster.departed).map {
                .init(nodeID: $0.id, host: $0.address.host, port: $0.address.port)
            },
            clusterID: broker.node.configuration.cluster, controllerID: roster.running[0].id,
            topics: described + refused)
    }

    func describeCluster(_ request: DescribeClusterRequest) async throws -> DescribeClusterResponse {
        guard request.endpointType == DescribeClusterResponse().endpointType else {
            return .init(
                errorCode: .mismatchedEndpointType, errorMessage: "The cluster has no controllers. Ask for its brokers."
            )
        }
        let roster = try await broker.roster()
        return .init(
            clusterID: broker.node.configuration.cluster, controllerID: roster.running[0].id,
            brokers: roster.running.map { .init(brokerID: $0.id, host: $0.address.host, port: $0.address.port) })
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
                let count = topic.numPartitions == -1 ? implied : topic.numPartitions
                try await streams.create(
                    topic.name, partitions: count, TopicSettings(own), isTrial: request.validateOnly)
                let created = request.validateOnly ? nil : try await streams.topics([topic.name])[topic.name]
                return CreateTopicsResponse.Topic(
                    name: topic.name, topicID: .of(created), numPartitions: count,
                    replicationFactor: roster.replicaCount,
                    configs: configs(ofNewTopic: own, roster))
            }
            response.topics.append(
                outcome.value
                    ?? .init(name: topic.name, errorCode: outcome.code, errorMessage: outcome.failure?.message))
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
        for asked in request.topics + request.topicNames.map({ .init(name: $0) }) {
            let outcome = try await attempt {
                guard asked.topicID != .zero else {
                    let name = asked.name ?? ""
                    try check(.manage(topic: name))
                    try await streams.delete(name)
                    return name
                }
                guard let topic = try await topics(withIDs: [asked.topicID])[0] else {
                    throw TopicReference(id: asked.topicID).absence
                }
                guard allows(.manage(topic: topic.name)) else { throw Refusal(.topicAuthorizationFailed, "") }
                try await streams.delete(topic)
                return topic.name
            }
            response.responses.append(
                .init(
                    name: outcome.value ?? asked.name, topicID: asked.topicID, errorCode: outcome.code,
                    errorMessage: outcome.failure?.message))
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
