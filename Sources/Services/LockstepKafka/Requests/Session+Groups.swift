import Lockstep
import LockstepStreams
import NIOCore

// The requests of consumer groups. The groups are replicated state, so a member keeps its assignment when its coordinator dies.
extension Session {
    func findCoordinator(_ request: Request) async throws {
        let name = try request.input.string()
        let refusal = try request.version >= 1 && request.input.int8() != 0 ? Refusal.noTransactions : nil
        let brokers = try await broker.entries()
        request.writeThrottle(since: 1)
        request.output.code(refusal)
        if request.version >= 1 { request.output.string(refusal?.message) }
        request.output.broker(refusal == nil ? brokers[Broker.hash(name) % brokers.count] : nil)
    }

    func joinGroup(_ request: Request) async throws {
        let name = try request.input.string()
        let sessionTimeout = try request.input.int32()
        let rebalanceTimeout = request.version >= 1 ? try request.input.int32() : sessionTimeout
        var member = ConsumerGroup.Member(
            id: try request.input.string(), client: request.client,
            host: "/\(connection.channel.remoteAddress?.ipAddress ?? "")",
            kind: try request.input.string(),
            strategies: try request.input.array {
                ConsumerGroup.Strategy(try $0.string(), subscription: try $0.bytes())
            },
            sessionTimeout: sessionTimeout, rebalanceTimeout: rebalanceTimeout)
        lostGroup = nil
        let isNew = member.id.isEmpty
        if isNew { member.id = try await log.newMember(for: request.client) }
        let joined = try await attempt {
            guard !isNew || request.version < 4 else { throw Refusal(.memberIDRequired, "") }
            return try await log.joinAndWait(name, as: member)
        }
        let group = joined.value
        request.writeThrottle(since: 2)
        request.output.code(joined.failure)
        request.output.int32(group?.generation ?? -1)
        for text in [group?.strategy, group?.members.first?.id, member.id] { request.output.string(text ?? "") }
        request.output.array(group?.members.first?.id == member.id ? group?.members ?? [] : []) { output, member in
            output.string(member.id)
            output.bytes(member.subscription(for: group?.strategy ?? "") ?? [])
        }
    }

    private func readMembership(of request: Request) throws -> ConsumerGroup.Membership {
        let group = try request.input.string()
        let generation = try request.input.int32()
        return ConsumerGroup.Membership(group: group, member: try request.input.string(), generation: generation)
    }

    /// Runs a call of a group's member, and notes if the group has gone on without that member.
    private func attempt<Value>(as membership: ConsumerGroup.Membership, _ call: () async throws -> Value) async throws
        -> Result<Value, Refusal>
    {
        let result = try await attempt(call)
        if [.unknownMemberID, .illegalGeneration].contains(result.failure?.code) { lostGroup = membership.group }
        return result
    }

    func syncGroup(_ request: Request) async throws {
        let membership = try readMembership(of: request)
        let assignments = Dictionary(try request.input.array { (try $0.string(), try $0.bytes()) }) { $1 }
        let assignment = try await attempt(as: membership) { try await log.syncAndWait(membership, assignments) }
        request.writeThrottle(since: 1)
        request.output.code(assignment.failure)
        request.output.bytes(assignment.value ?? [])
    }

    func heartbeat(_ request: Request) async throws {
        let membership = try readMembership(of: request)
        let refusal = try await attempt(as: membership) { try await log.heartbeat(membership) }.failure
        request.writeThrottle(since: 1)
        request.output.code(refusal)
    }

    func leaveGroup(_ request: Request) async throws {
        let group = try request.input.string()
        let member = try request.input.string()
        let refusal = try await attempt { try await log.leave(group, member: member) }.failure
        request.writeThrottle(since: 1)
        request.output.code(refusal)
    }

    // MARK: - Offsets

    func commitOffsets(_ request: Request) async throws {
        let version = request.version
        let membership = try readMembership(of: request)
        if version >= 7 { _ = try request.input.string() }
        if (2...4).contains(version) { _ = try request.input.int64() }
        let topics = try request.readTopics { input, partition in
            let offset = try input.int64()
            _ = try input.take(version == 1 ? 8 : version >= 6 ? 4 : 0)
            return Position(partition, offset: offset, note: try input.string())
        }
        let positions = items(of: topics)
        let results = try await attempt(as: membership) {
            // aiokafka commits once more without a generation, as a tool does. After a restore, that offset would skip records.
            guard membership.generation >= 0 || membership.group != lostGroup else { throw StreamError.unknownMember }
            return try await log.commit(positions, as: membership, stream: nil)
        }
        request.writeThrottle(since: 3)
        request.writeTopics(
            topics, results.value?.map { $0.error.map(Refusal.init) } ?? positions.map { _ in results.failure }
        ) { $0.code($1) }
    }

    func fetchOffsets(_ request: Request) async throws {
        let version = request.version
        let group = try request.input.string()
        var peek = request.input
        let asked = try peek.int32() == -1 ? nil : try request.readTopics { $1 }
        let committed = try await log.committed(by: group, in: asked.map { Array(Set($0.map(\.name))) })
        let positions = Dictionary(committed.map { ($0.partition, $0) }) { $1 }
        let topics: Topics<PartitionName> =
            asked
            ?? Dictionary(grouping: committed.map(\.partition), by: \.stream).map { ($0, $1.map { ($0.index, $0) }) }
        request.writeThrottle(since: 3)
        request.writeTopics(topics, items(of: topics).map { positions[$0] }) { output, position in
            output.int64(position?.offset ?? -1)
            if version >= 5 { output.int32(-1) }
            output.string(position?.note ?? "")
            output.code(nil)
        }
        if version >= 2 { request.output.code(nil) }
    }

    // MARK: - For tools

    func listGroups(_ request: Request) async throws {
        let groups = try await log.groupKinds().sorted(by: <)
        request.writeThrottle(since: 1)
        request.output.code(nil)
        // A tool asks every broker, and joins the lists.
        let brokers = try await broker.entries()
        let own = Broker.hash(broker.node.configuration.name)
        request.output.array(groups.filter { brokers[Broker.hash($0.key) % brokers.count].id == own }) {
            output, group in
            output.string(group.key)
            output.string(group.value)
        }
    }

    func describeGroups(_ request: Request) async throws {
        let names = Set(try request.input.array { try $0.string() }).sorted()
        request.writeThrottle(since: 1)
        request.output.int32(names.count)
        for name in names {
            let group = try await log.group(name)
            request.output.code(nil)
            for text in [name, group?.phase.rawValue ?? "Dead", group?.kind, group?.strategy] {
                request.output.string(text ?? "")
            }
            request.output.array(group?.members ?? []) { output, member in
                for text in [member.id, member.client, member.host] { output.string(text) }
                output.bytes(member.subscription(for: group?.strategy ?? "") ?? [])
                output.bytes(member.assignment)
            }
            if request.version >= 3 { request.output.unknownOperations() }
        }
    }

    func deleteGroups(_ request: Request) async throws {
        request.writeThrottle()
        try await answerEachName(of: request) { try await log.deleteGroup($0) }
    }
}
