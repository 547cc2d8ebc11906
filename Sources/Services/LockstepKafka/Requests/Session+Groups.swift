import Lockstep
import LockstepStreams
import NIOCore

// The requests of consumer groups. The groups are replicated state, so a member keeps its assignment when its coordinator dies.
extension Session {
    /// The `key_type` of a consumer group. The only other type is that of a transaction.
    private static let groupKeyType = 0

    func findCoordinator(_ request: Request) async throws {
        let key = try request.input.string()
        let keyType = request.version >= 1 ? try request.input.int8() : Self.groupKeyType

        let refusal = keyType == Self.groupKeyType ? nil : Refusal.noTransactions
        let brokers = try await broker.entries()

        request.writeThrottleTime(since: 1)
        request.output.errorCode(refusal)
        if request.version >= 1 { request.output.errorMessage(refusal) }
        request.output.broker(refusal == nil ? brokers.coordinator(of: key) : nil)
    }

    func joinGroup(_ request: Request) async throws {
        let groupID = try request.input.string()
        let sessionTimeoutMs = try request.input.int32()
        let rebalanceTimeoutMs = request.version >= 1 ? try request.input.int32() : sessionTimeoutMs
        var memberID = try request.input.string()
        let protocolType = try request.input.string()
        let protocols = try request.input.array { input in
            let name = try input.string()
            let metadata = try input.bytes()
            return ConsumerGroup.Strategy(name, subscription: metadata)
        }

        lostGroup = nil
        let isNew = memberID.isEmpty
        if isNew { memberID = try await log.newMember(for: request.clientID) }
        let member = ConsumerGroup.Member(
            id: memberID, client: request.clientID, host: "/\(connection.channel.remoteAddress?.ipAddress ?? "")",
            kind: protocolType, strategies: protocols, sessionTimeout: sessionTimeoutMs,
            rebalanceTimeout: rebalanceTimeoutMs)
        let joined = try await attempt {
            // From version 4 on, a new member first gets its ID, and joins with a second request.
            if isNew, request.version >= 4 { throw Refusal(.memberIDRequired, "") }
            return try await log.joinAndWait(groupID, as: member)
        }

        let generationID = joined.value?.generation ?? -1
        let protocolName = joined.value?.strategy ?? ""
        let members = joined.value?.members ?? []
        let leader = members.first?.id ?? ""
        request.writeThrottleTime(since: 2)
        request.output.errorCode(joined.failure)
        request.output.int32(generationID)
        request.output.string(protocolName)
        request.output.string(leader)
        request.output.string(memberID)
        request.output.array(memberID == leader ? members : []) { output, member in
            output.string(member.id)  // member_id
            output.bytes(member.subscription(for: protocolName) ?? [])  // metadata
        }
    }

    /// Reads the three fields with which the requests of a member begin.
    private func readMembership(of request: Request) throws -> ConsumerGroup.Membership {
        let groupID = try request.input.string()
        let generationID = try request.input.int32()
        let memberID = try request.input.string()
        return ConsumerGroup.Membership(group: groupID, member: memberID, generation: generationID)
    }

    /// Runs a call of a group's member, and notes if the group has gone on without that member.
    private func attempt<Value>(as membership: ConsumerGroup.Membership, _ call: () async throws -> Value) async throws
        -> Result<Value, Refusal>
    {
        let result = try await attempt(call)
        if let code = result.failure?.code, code == .unknownMemberID || code == .illegalGeneration {
            lostGroup = membership.group
        }
        return result
    }

    func syncGroup(_ request: Request) async throws {
        let membership = try readMembership(of: request)
        let assignments = try request.input.array { input in
            let memberID = try input.string()
            let assignment = try input.bytes()
            return (memberID, assignment)
        }

        let byMember = Dictionary(assignments) { _, last in last }
        let assignment = try await attempt(as: membership) { try await log.syncAndWait(membership, byMember) }

        request.writeThrottleTime(since: 1)
        request.output.errorCode(assignment.failure)
        request.output.bytes(assignment.value ?? [])
    }

    func heartbeat(_ request: Request) async throws {
        let membership = try readMembership(of: request)
        let refusal = try await attempt(as: membership) { try await log.heartbeat(membership) }.failure
        request.writeThrottleTime(since: 1)
        request.output.errorCode(refusal)
    }

    func leaveGroup(_ request: Request) async throws {
        let groupID = try request.input.string()
        let memberID = try request.input.string()
        let refusal = try await attempt { try await log.leave(groupID, member: memberID) }.failure
        request.writeThrottleTime(since: 1)
        request.output.errorCode(refusal)
    }

    // MARK: - Offsets

    func offsetCommit(_ request: Request) async throws {
        let version = request.version
        let membership = try readMembership(of: request)
        if version >= 7 { try request.input.skip(String.self, "group_instance_id") }
        if (2...4).contains(version) { try request.input.skip(Int64.self, "retention_time_ms") }
        let topics = try request.readTopics { input, partition in
            let committedOffset = try input.int64()
            if version >= 6 { try input.skip(Int32.self, "committed_leader_epoch") }
            if version == 1 { try input.skip(Int64.self, "commit_timestamp") }
            let committedMetadata = try input.string()
            return Position(partition, offset: committedOffset, note: committedMetadata)
        }

        let positions = items(of: topics)
        let outcome = try await attempt(as: membership) {
            // aiokafka commits once more without a generation, as a tool does. After a restore, that offset would skip records.
            if membership.generation < 0, membership.group == lostGroup { throw StreamError.unknownMember }
            return try await log.commit(positions, as: membership, stream: nil)
        }
        let refusals: [Refusal?] =
            switch outcome {
            case .success(let results): results.map { $0.error.map(Refusal.init) }
            case .failure(let refusal): Array(repeating: refusal, count: positions.count)
            }

        request.writeThrottleTime(since: 3)
        request.writeTopics(topics, refusals) { output, refusal in output.errorCode(refusal) }
    }

    func offsetFetch(_ request: Request) async throws {
        let version = request.version
        let groupID = try request.input.string()
        // A null array of topics asks for all positions of the group.
        var lookahead = request.input
        let asksForAll = try lookahead.int32() == -1
        let asked = asksForAll ? nil : try request.readTopics { _, partition in partition }

        let names = asked.map { Array(Set($0.map(\.name))) }
        let committed = try await log.committed(by: groupID, in: names)
        let positions = Dictionary(committed.map { ($0.partition, $0) }) { _, last in last }
        let topics = asked ?? Self.topics(of: committed.map(\.partition))

        request.writeThrottleTime(since: 3)
        request.writeTopics(topics, items(of: topics).map { positions[$0] }) { output, position in
            output.int64(position?.offset ?? -1)  // committed_offset
            if version >= 5 { output.int32(-1) }  // committed_leader_epoch
            output.string(position?.note ?? "")  // metadata
            output.errorCode(nil)
        }
        if version >= 2 { request.output.errorCode(nil) }
    }

    /// Groups partitions by their topics.
    private static func topics(of partitions: [PartitionName]) -> Topics<PartitionName> {
        Dictionary(grouping: partitions, by: \.stream).map { name, partitions in
            (name, partitions.map { (index: $0.index, item: $0) })
        }
    }

    // MARK: - For tools

    func listGroups(_ request: Request) async throws {
        let groups = try await log.groupKinds().sorted(by: <)
        // A tool asks every broker and joins the lists, so each broker names only the groups that it coordinates.
        let brokers = try await broker.entries()
        let coordinated = groups.filter { brokers.coordinator(of: $0.key).id == broker.id }

        request.writeThrottleTime(since: 1)
        request.output.errorCode(nil)
        request.output.array(coordinated) { output, group in
            output.string(group.key)  // group_id
            output.string(group.value)  // protocol_type
        }
    }

    func describeGroups(_ request: Request) async throws {
        let groupIDs = Set(try request.input.array { try $0.string() }).sorted()
        request.writeThrottleTime(since: 1)
        request.output.int32(groupIDs.count)  // groups
        for groupID in groupIDs {
            let group = try await log.group(groupID)
            let protocolName = group?.strategy ?? ""
            request.output.errorCode(nil)
            request.output.string(groupID)
            request.output.string(group?.phase.rawValue ?? "Dead")  // group_state
            request.output.string(group?.kind ?? "")  // protocol_type
            request.output.string(protocolName)  // protocol_data
            request.output.array(group?.members ?? []) { output, member in
                output.string(member.id)  // member_id
                output.string(member.client)  // client_id
                output.string(member.host)  // client_host
                output.bytes(member.subscription(for: protocolName) ?? [])  // member_metadata
                output.bytes(member.assignment)  // member_assignment
            }
            if request.version >= 3 { request.output.unknownAuthorizedOperations() }
        }
    }

    func deleteGroups(_ request: Request) async throws {
        request.writeThrottleTime()
        try await answerEachName(of: request) { groupID in try await log.deleteGroup(groupID) }
    }
}
