import Lockstep

/// The members of a consumer group and their assignments, by Kafka's classic protocol for rebalancing.
///
/// In a rebalance all members join again, which begins a generation. The first member, the leader, then assigns the partitions. A member
/// can commit only in the present generation, so a member that has been replaced cannot move a position. Times are in milliseconds.
@Wire
package struct ConsumerGroup: Codable, Sendable {
    /// The raw values are the names that Kafka's tools show.
    package enum Phase: String, Codable, Sendable {
        case empty = "Empty", joining = "PreparingRebalance", assigning = "CompletingRebalance", stable = "Stable"
    }

    /// A way to assign partitions, with the subscription that a member states for it.
    @Wire
    package struct Strategy: Codable, Sendable, Equatable {
        let name: String
        let subscription: [UInt8]

        package init(_ name: String, subscription: [UInt8]) {
            self.name = name
            self.subscription = subscription
        }
    }

    @Wire
    package struct Member: Codable, Sendable {
        package var id: String
        package let client: String
        package let host: String
        let kind: String
        let strategies: [Strategy]
        let sessionTimeout: Int
        let rebalanceTimeout: Int
        package internal(set) var assignment: [UInt8] = []
        /// The time at which the member is removed, unless it waits or is heard.
        var deadline = 0
        /// True if the member has done its part of the present phase. It sends no heartbeats then.
        var isWaiting = false

        package init(
            id: String, client: String, host: String, kind: String, strategies: [Strategy], sessionTimeout: Int,
            rebalanceTimeout: Int
        ) {
            self.id = id
            self.client = client
            self.host = host
            self.kind = kind
            self.strategies = strategies
            self.rebalanceTimeout = min(max(rebalanceTimeout, sessionTimeout), 1 << 31)
            self.sessionTimeout = sessionTimeout
        }

        /// Returns the subscription that the member states for a strategy; nil if it does not have that strategy.
        package func subscription(for strategy: String) -> [UInt8]? {
            strategies.first { $0.name == strategy }?.subscription
        }
    }

    /// A member in one generation.
    @Wire
    package struct Membership: Codable, Sendable {
        package let group: String
        package let member: String
        package let generation: Int

        package init(group: String, member: String, generation: Int) {
            self.group = group
            self.member = member
            self.generation = generation
        }
    }

    private static let (membersMax, memberBytesMax, strategiesMax) = (1000, 256 << 10, 16)

    package private(set) var phase = Phase.empty
    package private(set) var generation = 0
    /// The name of the strategy of this generation.
    package private(set) var strategy = ""
    /// The members in the order in which they have joined.
    package private(set) var members: [Member] = []
    /// The kind of the members, which is `consumer` for those that read streams.
    package private(set) var kind = ""
    /// The time at which the members that delay the rebalance are removed.
    private var phaseDeadline = 0
    /// The history of the log in which the members have joined.
    private var history: HistoryID?
    var alarm = Alarm()
    /// The number of positions that the group has committed. A group without members and positions is removed.
    var positionCount = 0

    // MARK: - Joining

    /// Returns a new member's ID. It ends with the time, so that the group need not remember the IDs that it has given out.
    static func newID(for client: String, _ unique: String, at now: Int) -> String {
        "\(client.prefix(100))-\(unique)-\(now)"
    }

    /// Lets a member join, and returns the first generation that can be the answer.
    mutating func join(_ joiner: Member, at now: Int) throws(StreamError) -> Int {
        let index = members.firstIndex { $0.id == joiner.id }
        let others = members.filter { $0.id != joiner.id }
        guard (1000...3_600_000).contains(joiner.sessionTimeout) else { throw .invalidSessionTimeout }
        // The ID of a member that was removed for its silence is older than its session timeout.
        let issued = joiner.id.split(separator: "-").last.flatMap { Int($0) } ?? .min
        guard index != nil || issued > now - joiner.sessionTimeout else { throw .unknownMember }
        guard joiner.strategies.count <= Self.strategiesMax else {
            throw .limitReached("strategies of a member", limit: Self.strategiesMax)
        }
        guard others.count < Self.membersMax else {
            throw .limitReached("members of a consumer group", limit: Self.membersMax)
        }
        guard
            joiner.strategies.reduce(0, { $0 + $1.subscription.count + $1.name.utf8.count + 16 }) <= Self.memberBytesMax
        else {
            throw .limitReached("bytes of a subscription", limit: Self.memberBytesMax)
        }
        guard others.isEmpty || joiner.kind == kind, Self.strategy(of: [joiner] + others) != nil else {
            throw .incompatibleMember
        }
        // A member that has lost the answer gets it again. The leader of a stable group joins to ask for a new assignment.
        if let index, members[index].strategies == joiner.strategies,
            phase == .assigning || phase == .stable && index > 0
        {
            members[index].deadline = now + joiner.sessionTimeout
            return generation
        }
        if let index { members[index] = joiner } else { members.append(joiner) }
        kind = joiner.kind
        if phase != .joining { begin(.joining, at: now) }
        members[index ?? members.count - 1].isWaiting = true
        defer { finishJoining(at: now) }
        return generation + 1
    }

    /// Returns the first member's favorite among the strategies that all members have.
    private static func strategy(of members: [Member]) -> String? {
        members.first?.strategies.map(\.name).first { name in members.allSatisfy { $0.subscription(for: name) != nil } }
    }

    private mutating func begin(_ next: Phase, at now: Int) {
        phase = next
        phaseDeadline = now + (members.map(\.rebalanceTimeout).max() ?? 0)
        for index in members.indices where exchange(&members[index].isWaiting, with: false) {
            members[index].deadline = now + members[index].sessionTimeout
        }
    }

    private mutating func finishJoining(at now: Int) {
        guard members.allSatisfy(\.isWaiting) else { return }
        generation = (generation + 1) & Int(Int32.max)
        strategy = Self.strategy(of: members) ?? ""
        for index in members.indices { members[index].assignment = [] }
        begin(members.isEmpty ? .empty : .assigning, at: now)
    }

    /// Returns the group as a member sees it after joining; nil while the member waits. Only the leader sees the other members.
    func answer(to joined: Membership) throws(StreamError) -> ConsumerGroup? {
        guard let index = members.firstIndex(where: { $0.id == joined.member }) else { throw .unknownMember }
        guard generation >= joined.generation else { return nil }
        guard phase != .joining else { throw .rebalancing }
        var seen = self
        if index > 0 { seen.members.removeLast(members.count - 1) }
        return seen
    }

    // MARK: - A generation

    private func index(of membership: Membership) throws(StreamError) -> Int {
        guard let index = members.firstIndex(where: { $0.id == membership.member }) else { throw .unknownMember }
        guard membership.generation == generation else { throw .staleGeneration }
        return index
    }

    /// Notes that a member is alive, and returns its index.
    @discardableResult
    mutating func hear(_ membership: Membership, at now: Int) throws(StreamError) -> Int {
        let index = try index(of: membership)
        members[index].deadline = now + members[index].sessionTimeout
        return index
    }

    /// Lets a member wait for its assignment. The leader brings the assignments of all members.
    mutating func sync(_ membership: Membership, _ assignments: [String: [UInt8]], at now: Int) throws(StreamError) {
        guard assignments.anyOrder.allSatisfy({ $0.value.count <= Self.memberBytesMax }) else {
            throw .limitReached("bytes of an assignment", limit: Self.memberBytesMax)
        }
        let index = try hear(membership, at: now)
        guard phase == .assigning else { return }
        members[index].isWaiting = true
        guard index == 0 else { return }
        for index in members.indices { members[index].assignment = assignments[members[index].id] ?? [] }
        begin(.stable, at: now)
    }

    /// Returns the assignment of a member; nil while the member waits for the leader.
    func assignment(of membership: Membership) throws(StreamError) -> [UInt8]? {
        let index = try index(of: membership)
        guard phase != .joining else { throw .rebalancing }
        return phase == .stable ? members[index].assignment : nil
    }

    /// Throws unless a member may commit positions. A caller that is no member may commit while the group has no members.
    mutating func allowCommit(by membership: Membership, at now: Int) throws(StreamError) {
        guard membership.generation >= 0 || phase != .empty else { return }
        try hear(membership, at: now)
        guard phase != .assigning else { throw .rebalancing }
    }

    // MARK: - Leaving

    mutating func leave(_ id: String, at now: Int) throws(StreamError) {
        guard members.contains(where: { $0.id == id }) else { throw .unknownMember }
        remove([id], at: now)
    }

    private func deadline(of member: Member) -> Int? {
        member.isWaiting ? nil : min(member.deadline, phase == .stable ? .max : phaseDeadline)
    }

    /// The time at which ``expire(at:)`` has work; nil if no member can be late.
    var nextDeadline: Int? { members.compactMap(deadline).min() }

    /// Removes the members that are silent, or delay a rebalance.
    mutating func expire(at now: Int) { remove(members.filter { deadline(of: $0) ?? .max <= now }.map(\.id), at: now) }

    /// Removes all members, so that they join again and go on from the committed positions.
    mutating func removeMembers(at now: Int) { remove(members.map(\.id), at: now) }

    /// Returns true if the subscription of a member names a stream. Other bytes that look the same cost only a rebalance.
    func subscribes(to stream: String) -> Bool {
        var name = ByteWriter()
        name.string(stream)
        return members.contains { $0.strategies.contains { $0.subscription.contains(name.written) } }
    }

    /// Removes all members if the log has been restored, because their offsets may lie beyond new records.
    mutating func enter(_ history: HistoryID?, at now: Int) {
        if exchange(&self.history, with: history) != history { removeMembers(at: now) }
    }

    /// Gives all members their whole time again, after an outage in which no member could be heard.
    mutating func forgive(at now: Int) {
        for index in members.indices { members[index].deadline = now + members[index].sessionTimeout }
        phaseDeadline = max(phaseDeadline, members.map(\.deadline).max() ?? 0)
    }

    private mutating func remove(_ ids: [String], at now: Int) {
        guard !ids.isEmpty else { return }
        members.removeAll { ids.contains($0.id) }
        if phase != .joining { begin(.joining, at: now) }
        finishJoining(at: now)
    }
}

/// A timer of the log, with the time for which it was set.
@Wire
struct Alarm: Codable, Sendable {
    var timer: EffectID?
    /// The milliseconds since 1970.
    var time = Int.max
}

/// The place of a consumer group in a partition.
@Wire
struct PositionKey: Codable, Sendable, Comparable {
    let stream: Int
    let group: String
    let partition: Int

    init(_ id: PartitionID, _ group: String) {
        stream = id.stream
        self.group = group
        partition = id.index
    }

    static func < (one: Self, other: Self) -> Bool {
        (one.stream, one.group, one.partition) < (other.stream, other.group, other.partition)
    }
}

/// The offset of the next record that a consumer group reads, with a note of the consumer.
@Wire
package struct Position: Codable, Sendable {
    package let partition: PartitionName
    package let offset: Int
    package let note: String

    package init(_ partition: PartitionName, offset: Int, note: String = "") {
        self.partition = partition
        self.offset = offset
        self.note = note
    }
}

/// An actor to which the log itself passes the records of a stream.
@Wire
struct ActorConsumer: Codable, Sendable {
    @Wire
    struct Key: Codable, Sendable, Comparable {
        let stream: Int
        let name: String

        static func < (one: Self, other: Self) -> Bool { (one.stream, one.name) < (other.stream, other.name) }
    }

    var callback: Callback<StreamDelivery>
    /// For each partition, the first offset that is not in the outbox yet.
    var offsets: [Int]
    /// For each partition, the bytes of the records before that offset in their batch, or 0.
    var places: [Int]
    /// The number of calls that are on their way. The next calls are made when all these have run.
    var inFlight = 0
    /// The partition with which the next calls begin, so that no partition waits for ever.
    var turn = 0
}
