import Lockstep
import LockstepStreams

// The requests about the positions of consumer groups.
extension Session {
    /// The time for which a client that cannot ask for stable positions waits for them, and the pause between two looks.
    /// The heartbeats of that client wait meanwhile, so the time is below any usual session timeout.
    private static let stableWaitMax = Duration.seconds(3)
    private static let stablePause = Duration.milliseconds(20)

    func offsetCommit(_ request: OffsetCommitRequest) async throws -> OffsetCommitResponse {
        let asked = try await AskedPartitions(
            request.topics.map { ($0.name, $0.partitions) }, index: \.partitionIndex, needing: KafkaAccess.read,
            in: self)
        let codes = try await attempt(as: request) { membership in
            // aiokafka commits once more without a generation, as a tool does. After a restore, that offset would skip records.
            if membership.generation < 0, membership.group == lostGroup { throw StreamError.unknownMember }
            let positions = zip(asked.addresses, asked.items).map { ($0, $1.committedOffset, $1.committedMetadata) }
            return try await streams.commit(positions, as: membership).map { $0.map(ErrorCode.init) ?? ErrorCode.none }
        }
        return .init(topics: asked.errors(codes))
    }

    func offsetFetch(_ request: OffsetFetchRequest) async throws -> OffsetFetchResponse {
        var response = OffsetFetchResponse(groups: [])
        var seen = Set<String>()
        for group in request.groups where seen.insert(group.groupID).inserted {
            response.groups.append(try await offsets(of: group, requireStable: request.requireStable))
        }
        return response
    }

    private func offsets(of request: OffsetFetchRequest.Group, requireStable: Bool) async throws
        -> OffsetFetchResponse.Group
    {
        let refusal = try await attempt { try checkMaySee(group: request.groupID) }.failure
        let (committed, pending) = refusal == nil ? try await positions(for: request) : ([], [])
        let positions = Dictionary(committed.map { ($0.partition, $0) }) { $1 }
        let all = Dictionary(grouping: committed.map(\.partition), by: \.stream).filter { maySee($0.key) }
        let topics = request.topics ?? all.map { .init(name: $0, partitionIndexes: $1.map(\.index)) }
        var seen = Set<PartitionName>()
        let answers = topics.map { topic in
            let code = refusal?.code ?? (maySee(topic.name) ? .none : .topicAuthorizationFailed)
            let partitions = topic.partitionIndexes.map { PartitionName(topic.name, $0) }.filter {
                seen.insert($0).inserted
            }
            return OffsetFetchResponse.Topic(
                name: topic.name,
                partitions: partitions.map { partition in
                    if code == .none, requireStable, pending.contains(partition) {
                        return .init(partitionIndex: partition.index, errorCode: .unstableOffsetCommit)
                    }
                    guard code == .none, let position = positions[partition] else {
                        return .init(partitionIndex: partition.index, errorCode: code)
                    }
                    return .init(
                        partitionIndex: partition.index, committedOffset: position.offset, metadata: position.note)
                })
        }
        return .init(groupID: request.groupID, topics: answers, errorCode: refusal?.code ?? .none)
    }

    /// Reads positions. A consumer of a version without `require_stable` waits a while, or it would read the records of a transaction again.
    private func positions(for request: OffsetFetchRequest.Group) async throws -> (
        positions: [Position], pending: Set<PartitionName>
    ) {
        let deadline = ContinuousClock.now + Self.stableWaitMax
        let awaited =
            header.requestAPIVersion >= 7
            ? []
            : request.topics?.flatMap { topic in topic.partitionIndexes.map { PartitionName(topic.name, $0) } } ?? []
        while true {
            let found = try await streams.committed(
                by: request.groupID, in: request.topics.map { Array(Set($0.map(\.name))) })
            if found.pending.isDisjoint(with: awaited) || .now >= deadline { return found }
            try await Task.sleep(for: Self.stablePause)
        }
    }

    func offsetDelete(_ request: OffsetDeleteRequest) async throws -> OffsetDeleteResponse {
        let asked = try await AskedPartitions(
            request.topics.map { ($0.name, $0.partitions) }, index: \.partitionIndex, needing: KafkaAccess.read,
            in: self)
        let codes = try await attempt {
            try check(.join(group: request.groupID))
            return try await streams.deletePositions(of: request.groupID, in: asked.addresses).map {
                $0 ? ErrorCode.none : .groupSubscribedToTopic
            }
        }
        return .init(errorCode: codes.code, topics: codes.failure == nil ? asked.errors(codes) : [])
    }
}
