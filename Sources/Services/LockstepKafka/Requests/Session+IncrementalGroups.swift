import Lockstep
import LockstepStreams

// The requests of Kafka's `consumer` protocol for groups (KIP-848).
extension Session {
    /// The `member_type` of a member that uses this protocol.
    private static let consumerMemberType = 1

    func consumerGroupHeartbeat(_ request: ConsumerGroupHeartbeatRequest) async throws -> ConsumerGroupHeartbeatResponse
    {
        let outcome = try await attempt {
            try check(.join(group: request.groupID))
            let heartbeat = try await heartbeat(from: request)
            do {
                return (member: heartbeat.member, answer: try await streams.heartbeat(heartbeat, in: request.groupID))
            } catch let error as StreamError {
                throw Refusal(Self.heartbeatCode(for: error), error.description)
            }
        }
        guard let (member, answer) = outcome.value else {
            return .init(errorCode: outcome.code, errorMessage: outcome.failure?.message)
        }
        return .init(
            memberID: member, memberEpoch: answer.epoch, heartbeatIntervalMs: IncrementalGroup.heartbeatInterval,
            assignment: answer.assignment.map { partitions in
                .init(topicPartitions: partitions.byStream.map { .init(topicID: TopicID(stream: $0), partitions: $1) })
            })
    }

    /// Returns the code for which a client joins again, or gives up with the message. Clients repeat a heartbeat after other codes, and tell nobody.
    private static func heartbeatCode(for error: StreamError) -> ErrorCode {
        switch error {
        case .unknownMember: .unknownMemberID
        case .staleMemberEpoch: .fencedMemberEpoch
        case .fencedInstance: .fencedInstanceID
        case .limitReached: .groupMaxSizeReached
        default: .invalidRequest
        }
    }

    private func heartbeat(from request: ConsumerGroupHeartbeatRequest) async throws -> IncrementalGroup.Heartbeat {
        guard request.subscribedTopicRegex?.isEmpty != false else {
            throw Refusal(
                .invalidRequest, "The server matches no patterns. Subscribe to names, or use group.protocol=classic.")
        }
        for topic in request.subscribedTopicNames ?? [] where !maySee(topic) { try check(.read(topic: topic)) }
        // In version 0, a new member gets its ID from the server.
        let needsID = request.memberID.isEmpty && request.memberEpoch == IncrementalGroup.Heartbeat.joining
        var heartbeat = IncrementalGroup.Heartbeat(
            member: needsID ? try await streams.newMember(for: header.clientID) : request.memberID,
            epoch: request.memberEpoch, client: header.clientID, host: clientHost)
        heartbeat.instance = request.instanceID
        heartbeat.rebalanceTimeout = request.rebalanceTimeoutMs > 0 ? request.rebalanceTimeoutMs : nil
        heartbeat.topics = request.subscribedTopicNames
        heartbeat.assignor = try request.serverAssignor.map { name in
            guard let assignor = Assignor(rawValue: name) else {
                throw Refusal(.unsupportedAssignor, "Set group.remote.assignor to \"uniform\" or \"range\".")
            }
            return assignor
        }
        heartbeat.owned = request.topicPartitions?.flatMap { topic -> [PartitionID] in
            guard let stream = topic.topicID.stream else { return [] }
            return topic.partitions.map { PartitionID(stream: stream, index: $0) }
        }
        return heartbeat
    }

    /// Refuses a share consumer with an error that ends it. A client that did not find this request would wait for ever.
    func shareGroupHeartbeat() -> ShareGroupHeartbeatResponse {
        .init(errorCode: .unsupportedVersion, errorMessage: "The server has no share groups. Use a consumer group.")
    }

    // MARK: - For tools

    func consumerGroupDescribe(_ request: ConsumerGroupDescribeRequest) async throws -> ConsumerGroupDescribeResponse {
        var response = ConsumerGroupDescribeResponse()
        var seen = Set<String>()
        for name in request.groupIDs where seen.insert(name).inserted {
            let described = try await attempt {
                try checkMaySee(group: name)
                // After this error, a tool asks for a classic group.
                guard let group = try await streams.group(name), group.isIncremental else {
                    throw StreamError.noSuchGroup(name)
                }
                return try await describe(group, named: name)
            }
            response.groups.append(
                described.value
                    ?? .init(errorCode: described.code, errorMessage: described.failure?.message, groupID: name))
        }
        return response
    }

    private func describe(_ group: ConsumerGroup, named name: String) async throws
        -> ConsumerGroupDescribeResponse.Group
    {
        let incremental = group.incremental
        let names = try await names(ofTopicsIn: incremental)
        func assignment(of partitions: [PartitionID]) -> ConsumerGroupDescribeResponse.Assignment {
            .init(
                topicPartitions: partitions.byStream.compactMap { stream, indices in
                    names[stream].map { .init(topicID: TopicID(stream: stream), topicName: $0, partitions: indices) }
                })
        }
        return .init(
            groupID: name, groupState: group.stateName, groupEpoch: incremental.epoch,
            assignmentEpoch: incremental.epoch,
            assignorName: incremental.assignor.rawValue,
            members: incremental.members.map {
                .init(
                    memberID: $0.id, instanceID: $0.instance, memberEpoch: $0.epoch, clientID: $0.client,
                    clientHost: $0.host,
                    subscribedTopicNames: $0.topics, assignment: assignment(of: $0.assignment),
                    targetAssignment: assignment(of: $0.target), memberType: Self.consumerMemberType)
            })
    }

    /// Describes the members to a tool that knows only the classic protocol.
    func classicDescriptions(of group: IncrementalGroup) async throws -> [DescribeGroupsResponse.Member] {
        let names = try await names(ofTopicsIn: group)
        return group.members.map { member in
            let topics = member.assignment.byStream.compactMap { stream, indices in names[stream].map { ($0, indices) }
            }
            return .init(
                memberID: member.id, groupInstanceID: member.instance, clientID: member.client, clientHost: member.host,
                memberMetadata: ConsumerProtocol.subscription(to: member.topics),
                memberAssignment: ConsumerProtocol.assignment(of: topics))
        }
    }

    private func names(ofTopicsIn group: IncrementalGroup) async throws -> [Int: String] {
        try await names(ofStreams: group.members.flatMap { $0.assignment + $0.target }.map(\.stream))
    }
}

extension [PartitionID] {
    /// The indices of the partitions for each stream, in ascending order.
    fileprivate var byStream: [(stream: Int, indices: [Int])] {
        Dictionary(grouping: sorted(), by: \.stream).sorted { $0.key < $1.key }.map { ($0.key, $0.value.map(\.index)) }
    }
}
