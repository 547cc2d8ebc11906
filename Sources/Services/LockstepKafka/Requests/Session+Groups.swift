import Lockstep
import LockstepStreams
import NIOCore

// The requests of consumer groups. The groups are replicated state, so a member keeps its assignment when its coordinator dies.
extension Session {
    private enum KeyType: Int { case group, transaction }

    func checkMaySee(group: String) throws { if !allows(.join(group: group)) { try check(.describe(group: group)) } }

    func findCoordinator(_ request: FindCoordinatorRequest) async throws -> FindCoordinatorResponse {
        let roster = try await attempt { try await broker.roster() }
        var response = FindCoordinatorResponse(coordinators: [])
        for key in request.coordinatorKeys {
            let found = try await attempt {
                switch KeyType(rawValue: request.keyType) {
                case .group: try checkMaySee(group: key)
                case .transaction: try check(.transact(id: key))
                case nil: throw Refusal(.invalidRequest, "Only consumer groups and transactions have coordinators.")
                }
                let entry = try roster.get().coordinator(of: key)
                return FindCoordinatorResponse.Coordinator(
                    key: key, nodeID: entry.id, host: entry.address.host, port: entry.address.port)
            }
            response.coordinators.append(
                found.value ?? .init(key: key, errorCode: found.code, errorMessage: found.failure?.message))
        }
        return response
    }

    /// The client's address, as Kafka's tools show it.
    var clientHost: String { "/\(connection.channel.remoteAddress?.ipAddress ?? "")" }

    func joinGroup(_ request: JoinGroupRequest) async throws -> JoinGroupResponse {
        lostGroup = nil
        var member = ConsumerGroup.Member(
            id: request.memberID, client: header.clientID,
            host: clientHost, kind: request.protocolType,
            strategies: request.protocols.map { .init($0.name, subscription: $0.metadata) },
            sessionTimeout: request.sessionTimeoutMs, rebalanceTimeout: request.rebalanceTimeoutMs)
        member.instance = request.groupInstanceID
        let joined = try await attempt {
            try check(.join(group: request.groupID))
            if member.id.isEmpty {
                member.id = try await streams.newMember(for: member.instance ?? header.clientID)
                member.isNew = true
                // From version 4 on, a new member that is not static first gets its ID, and joins with a second request.
                if header.requestAPIVersion >= 4, member.instance == nil { throw Refusal(.memberIDRequired, "") }
            }
            return try await streams.join(request.groupID, as: member)
        }
        guard let group = joined.value, let leader = group.members.first?.id else {
            return .init(errorCode: joined.code, memberID: member.id)
        }
        let shown = leader == member.id ? group.members : []
        return .init(
            generationID: group.generation, protocolType: group.kind, protocolName: group.strategy, leader: leader,
            memberID: member.id,
            members: shown.map {
                .init(
                    memberID: $0.id, groupInstanceID: $0.instance, metadata: $0.subscription(for: group.strategy) ?? [])
            })
    }

    /// Runs a call of a group's member, and notes if the group has gone on without that member.
    func attempt<Value>(as request: some MemberRequest, _ call: (ConsumerGroup.Membership) async throws -> Value)
        async throws -> Result<Value, Refusal>
    {
        let result = try await attempt {
            try check(.join(group: request.groupID))
            return try await call(
                .init(
                    group: request.groupID, member: request.memberID, generation: request.generationID,
                    instance: request.groupInstanceID))
        }
        if request.generationID >= 0, result.code == .unknownMemberID || result.code == .illegalGeneration {
            lostGroup = request.groupID
        }
        return result
    }

    func syncGroup(_ request: SyncGroupRequest) async throws -> SyncGroupResponse {
        let assignments = Dictionary(request.assignments.map { ($0.memberID, $0.assignment) }) { $1 }
        let own = try await attempt(as: request) { try await streams.sync($0, assignments) }
        // A member's generation has the protocol that the member was told when it joined.
        return .init(
            errorCode: own.code, protocolType: request.protocolType, protocolName: request.protocolName,
            assignment: own.value ?? [])
    }

    func heartbeat(_ request: HeartbeatRequest) async throws -> HeartbeatResponse {
        .init(errorCode: try await attempt(as: request, streams.heartbeat).code)
    }

    func leaveGroup(_ request: LeaveGroupRequest) async throws -> LeaveGroupResponse {
        func leave(_ id: String, _ instance: String?) async throws -> ErrorCode {
            try await attempt { try await streams.leave(request.groupID, member: id, instance: instance) }.code
        }
        guard allows(.join(group: request.groupID)) else { return .init(errorCode: .groupAuthorizationFailed) }
        guard header.requestAPIVersion >= 3 else { return .init(errorCode: try await leave(request.memberID, nil)) }
        var response = LeaveGroupResponse()
        for member in request.members {
            response.members.append(
                .init(
                    memberID: member.memberID, groupInstanceID: member.groupInstanceID,
                    errorCode: try await leave(member.memberID, member.groupInstanceID)))
        }
        return response
    }

    // MARK: - For tools

    func listGroups(_ request: ListGroupsRequest) async throws -> ListGroupsResponse {
        let states = Set(request.statesFilter.map { $0.lowercased() })
        let types = Set(request.typesFilter.map { $0.lowercased() })
        let roster = try await broker.roster()
        // A tool asks every broker and joins the lists, so each broker names only the groups that it coordinates.
        let groups = try await streams.listGroups().filter { roster.coordinator(of: $0.name).id == broker.id }
            .filter { states.isEmpty || states.contains($0.stateName.lowercased()) }
            .filter { types.isEmpty || types.contains($0.typeName) }
            .filter { allows(.describe(group: $0.name)) || allows(.join(group: $0.name)) }
        return .init(
            groups: groups.map {
                .init(groupID: $0.name, protocolType: $0.kind, groupState: $0.stateName, groupType: $0.typeName)
            })
    }

    func describeGroups(_ request: DescribeGroupsRequest) async throws -> DescribeGroupsResponse {
        var response = DescribeGroupsResponse()
        var seen = Set<String>()
        for name in request.groups where seen.insert(name).inserted {
            let found = try await attempt {
                try checkMaySee(group: name)
                return try await streams.group(name)
            }
            guard case .success(let group?) = found else {
                // From version 6 on, a missing group is an error (KIP-1043).
                let absence = header.requestAPIVersion >= 6 ? Refusal(StreamError.noSuchGroup(name)) : nil
                let refusal = found.failure ?? absence
                response.groups.append(
                    .init(
                        errorCode: refusal?.code ?? .none, errorMessage: refusal?.message, groupID: name,
                        groupState: "Dead"))
                continue
            }
            let members = group.members.map {
                DescribeGroupsResponse.Member(
                    memberID: $0.id, groupInstanceID: $0.instance, clientID: $0.client, clientHost: $0.host,
                    memberMetadata: $0.subscription(for: group.strategy) ?? [], memberAssignment: $0.assignment)
            }
            response.groups.append(
                .init(
                    groupID: name, groupState: group.stateName, protocolType: group.kind,
                    protocolData: group.isIncremental ? group.incremental.assignor.rawValue : group.strategy,
                    members: try await members + classicDescriptions(of: group.incremental)))
        }
        return response
    }

    func deleteGroups(_ request: DeleteGroupsRequest) async throws -> DeleteGroupsResponse {
        var response = DeleteGroupsResponse()
        for name in request.groupsNames {
            let outcome = try await attempt {
                try check(.join(group: name))
                try await streams.deleteGroup(name)
            }
            response.results.append(.init(groupID: name, errorCode: outcome.code))
        }
        return response
    }
}

extension GroupListing {
    /// Kafka's name for the group's protocol.
    fileprivate var typeName: String { isIncremental ? "consumer" : "classic" }
}

/// A request that names a member in one generation of its group.
protocol MemberRequest {
    var groupID: String { get }
    var generationID: Int { get }
    var memberID: String { get }
    var groupInstanceID: String? { get }
}

extension SyncGroupRequest: MemberRequest {}
extension HeartbeatRequest: MemberRequest {}
extension OffsetCommitRequest: MemberRequest {}
extension TxnOffsetCommitRequest: MemberRequest {}
