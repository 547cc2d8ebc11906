import Lockstep

/// The members of a consumer group and their assignments, by Kafka's classic protocol for rebalancing. The members may all use the protocol of
/// ``IncrementalGroup`` instead.
///
/// In a rebalance all members join again, which begins a generation. The first member, the leader, then assigns the partitions. A member
/// can commit only in the present generation, so a member that has been replaced cannot move a position. Times are in milliseconds.
@Wire
package struct ConsumerGroup: Codable, Sendable {
    /// The raw values are the names that Kafka's tools show.
    package enum Phase: String, Codable, Sendable {
        /// The group has no members.
        case empty = "Empty"
        /// The group waits until all members have joined again.
        case joining = "PreparingRebalance"
        /// A generation has begun, and the members wait for the leader's assignments.
        case assigning = "CompletingRebalance"
        /// Each member can get its assignment.
        case stable = "Stable"
    }

    /// A way to assign partitions, with the subscription that a member states for it. Kafka calls it a protocol.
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
        /// The longest rebalance timeout, which is all that Kafka's 32-bit field can say. A deadline then cannot overflow.
        static let rebalanceTimeoutMax = 1 << 31

        package var id: String
        /// Kafka's `group.instance.id` of a static member.
        package var instance: String?
        /// True if the member has got its ID with this request, and so replaces an earlier member of its instance.
        package var isNew: Bool?
        /// True for a Swift consumer, whose group must not expire.
        var keepsGroup: Bool?
        /// The name that the client has given itself, which is Kafka's `client_id`.
        package let client: String
        package let host: String
        /// Kafka's `protocol_type`, which all members of a group must share.
        let kind: String
        /// The strategies that the member supports, its favorite first.
        let strategies: [Strategy]
        /// The time without a heartbeat after which the member is removed.
        let sessionTimeout: Int
        /// The time for which a phase of a rebalance waits for the member.
        let rebalanceTimeout: Int
        /// The member's partitions, in a format that only the members know.
        package internal(set) var assignment: [UInt8] = []
        /// The time before which the member is not removed for its silence.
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
            self.rebalanceTimeout = min(
                rebalanceTimeout > 0 ? rebalanceTimeout : sessionTimeout, Self.rebalanceTimeoutMax)
            self.sessionTimeout = sessionTimeout
        }

        /// The topics of a consumer; nil if its subscription has another format.
        var topics: Set<String>? {
            // Other kinds of member, such as Kafka Connect's workers, have formats of their own.
            kind == ConsumerProtocol.protocolType
                ? try? Set(ConsumerProtocol.topics(in: strategies.first?.subscription ?? [])) : nil
        }

        var subscriptionBytes: Int {
            strategies.reduce(0) { $0 + $1.subscription.count + $1.name.utf8.count + ConsumerGroup.bytesPerStrategy }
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
        let instance: String?

        package init(group: String, member: String, generation: Int, instance: String? = nil) {
            self.instance = instance
            self.group = group
            self.member = member
            self.generation = generation
        }
    }

    /// The most members of a group. Each heartbeat goes through its members.
    static let membersMax = 1000
    /// The most bytes of a member's subscriptions, and of its assignment. It allows for all topics that there can be.
    static let memberBytesMax = 8 << 20
    /// The most bytes of all subscriptions, which the leader gets in one answer.
    private static let groupBytesMax = 64 << 20
    /// The bytes that each strategy counts against ``memberBytesMax``, beside its name and its subscription.
    private static let bytesPerStrategy = 16
    /// The most strategies of a member. Each join compares the strategies of all members.
    private static let strategiesMax = 16
    /// The valid session timeouts. A shorter timeout would remove members during a failover, and a dead member keeps its
    /// partitions for the whole timeout.
    private static let sessionTimeouts = 1000...3_600_000
    /// The most characters of a client's name in a member's ID, because each request of the member repeats the ID.
    private static let clientNameLengthMax = 100
    /// The index of the leader in ``members``.
    private static let leaderIndex = 0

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
    /// True once the leader has brought the assignments of this generation.
    private var isAssigned: Bool?
    /// The subscribed topics that were deleted in this generation, or since the group was last stable. The members may still have their offsets.
    private(set) var deletedTopics: [String]?
    /// The time of the last change of the group or of its positions, to ``LogLimits/usePrecision``.
    var lastUse: Int?
    /// True once a Swift consumer has joined. Such a group never expires, because its consumers would repeat or skip records unnoticed.
    private(set) var isKept: Bool?
    /// The number of positions that the group has committed. A group without members and positions is removed.
    var positionCount = 0
    /// The members that use the `consumer` protocol. There are none while ``members`` has any.
    package private(set) var incremental = IncrementalGroup()

    var memberCount: Int { members.count + incremental.members.count }

    /// True if the group's members use the `consumer` protocol, or its last members did.
    package var isIncremental: Bool { incremental.epoch > 0 }

    /// The name that Kafka's tools show for the state.
    package var stateName: String {
        guard !incremental.members.isEmpty else { return phase.rawValue }
        return incremental.isStable ? Phase.stable.rawValue : "Reconciling"
    }

    // MARK: - The consumer protocol

    /// Takes the heartbeat of a member that uses the `consumer` protocol.
    mutating func receive(
        _ heartbeat: IncrementalGroup.Heartbeat, at now: Int, _ partitions: IncrementalGroup.Partitions
    )
        throws(StreamError) -> IncrementalGroup.Answer
    {
        guard members.isEmpty else {
            throw heartbeat.epoch == IncrementalGroup.Heartbeat.joining ? .otherGroupProtocol : .unknownMember
        }
        let answer = try incremental.receive(heartbeat, at: now, partitions)
        kind = ConsumerProtocol.protocolType
        if incremental.isStable { deletedTopics = nil }
        return answer
    }

    /// Removes the members of the `consumer` protocol that are silent, or have kept a revoked partition for too long.
    mutating func expire(incremental silent: [String], at now: Int, _ partitions: IncrementalGroup.Partitions) {
        incremental.remove(
            silent + incremental.members.filter { $0.isRevocationOverdue(at: now) }.map(\.id), partitions)
    }

    /// Removes a member of the `consumer` protocol for a tool.
    mutating func remove(incremental id: String, instance: String?, _ partitions: IncrementalGroup.Partitions)
        throws(StreamError)
    {
        let found = incremental.members.first { id.isEmpty ? instance != nil && $0.instance == instance : $0.id == id }
        guard let found else { throw .unknownMember }
        incremental.remove([found.id], partitions)
    }

    // MARK: - Joining

    /// Returns a new member's ID. It ends with the time, so that the group need not remember the IDs that it has given out.
    static func newID(for client: String, _ unique: String, at now: Int) -> String {
        "\(client.prefix(clientNameLengthMax))-\(unique)-\(now)"
    }

    /// Returns true if ``newID(for:_:at:)`` has made an ID after a time.
    private static func isIssued(_ id: String, after time: Int) -> Bool {
        guard let suffix = id.split(separator: "-").last, let issued = Int(suffix) else { return false }
        return issued > time
    }

    /// Lets a member join, and returns the first generation that can be the answer to that member.
    mutating func join(_ joiner: Member, at now: Int) throws(StreamError) -> Int {
        guard incremental.members.isEmpty else { throw .otherGroupProtocol }
        if joiner.isNew != true { try checkInstance(joiner.instance, of: joiner.id) }
        let knownIndex = index(ofInstance: joiner.instance) ?? members.firstIndex { $0.id == joiner.id }
        try checkAdmission(of: joiner, at: knownIndex, now: now)
        if let knownIndex, inheritsAssignment(joiner, from: members[knownIndex]) {
            let former = exchange(&members[knownIndex], with: joiner)
            members[knownIndex].assignment = former.assignment
            members[knownIndex].deadline = now + joiner.sessionTimeout
            return generation
        }
        if let knownIndex, repeatsJoin(joiner, at: knownIndex) {
            members[knownIndex].deadline = now + joiner.sessionTimeout
            return generation
        }
        let index = knownIndex ?? members.count
        if knownIndex == nil { members.append(joiner) } else { members[index] = joiner }
        incremental = IncrementalGroup()
        kind = joiner.kind
        if joiner.keepsGroup == true { isKept = true }
        if phase != .joining { begin(.joining, at: now) }
        members[index].isWaiting = true
        let nextGeneration = generation + 1
        beginGenerationIfAllJoined(at: now)
        return nextGeneration
    }

    private func index(ofInstance instance: String?) -> Int? {
        instance == nil ? nil : members.firstIndex { $0.instance == instance }
    }

    private func checkInstance(_ instance: String?, of id: String) throws(StreamError) {
        if let index = index(ofInstance: instance), members[index].id != id { throw .fencedInstance }
    }

    /// Returns true if a static member has restarted with its former topics and strategies, and so needs no rebalance.
    private func inheritsAssignment(_ joiner: Member, from former: Member) -> Bool {
        let isAlike = joiner.kind == kind && joiner.strategies.map(\.name) == former.strategies.map(\.name)
        return phase == .stable && joiner.id != former.id && isAlike && joiner.topics == former.topics
    }

    private func checkAdmission(of joiner: Member, at knownIndex: Int?, now: Int) throws(StreamError) {
        guard Self.sessionTimeouts.contains(joiner.sessionTimeout) else { throw .invalidSessionTimeout }
        // The ID of a member that was removed for its silence is older than its session timeout.
        guard knownIndex != nil || Self.isIssued(joiner.id, after: now - joiner.sessionTimeout) else {
            throw .unknownMember
        }
        guard joiner.strategies.count <= Self.strategiesMax else {
            throw .limitReached("strategies of a member", limit: Self.strategiesMax)
        }
        let others = members.indices.filter { $0 != knownIndex }.map { members[$0] }
        guard others.count < Self.membersMax else {
            throw .limitReached("members of a consumer group", limit: Self.membersMax)
        }
        guard joiner.subscriptionBytes <= Self.memberBytesMax else {
            throw .limitReached("bytes of a subscription", limit: Self.memberBytesMax)
        }
        guard others.reduce(joiner.subscriptionBytes, { $0 + $1.subscriptionBytes }) <= Self.groupBytesMax else {
            throw .limitReached("bytes of a group's subscriptions", limit: Self.groupBytesMax)
        }
        let hasSameKind = others.isEmpty || joiner.kind == kind
        guard hasSameKind, Self.commonStrategy(of: [joiner] + others) != nil else { throw .incompatibleMember }
    }

    /// Returns true if a member joins again only because it has lost the answer. Such a join begins no rebalance.
    private func repeatsJoin(_ joiner: Member, at index: Int) -> Bool {
        guard members[index].id == joiner.id, members[index].strategies == joiner.strategies else { return false }
        switch phase {
        case .empty, .joining: return false
        case .assigning: return true
        // The leader of a stable group joins to ask for a new assignment.
        case .stable: return index != Self.leaderIndex
        }
    }

    /// Returns the first member's favorite among the strategies that all members have.
    private static func commonStrategy(of members: [Member]) -> String? {
        members.first?.strategies.map(\.name).first { name in members.allSatisfy { $0.subscription(for: name) != nil } }
    }

    /// Begins a phase. The members that have waited get a whole session timeout for their next request.
    private mutating func begin(_ next: Phase, at now: Int) {
        phase = next
        phaseDeadline = now + (members.map(\.rebalanceTimeout).max() ?? 0)
        for index in members.indices where members[index].isWaiting {
            members[index].isWaiting = false
            members[index].deadline = now + members[index].sessionTimeout
        }
    }

    private mutating func beginGenerationIfAllJoined(at now: Int) {
        if members.allSatisfy(\.isWaiting) { beginGeneration(at: now) }
    }

    private mutating func beginGeneration(at now: Int) {
        // Kafka's `generation_id` has 32 bits, and a negative value means no generation.
        generation = (generation + 1) & Int(Int32.max)
        strategy = Self.commonStrategy(of: members) ?? ""
        for index in members.indices { members[index].assignment = [] }
        isAssigned = nil
        deletedTopics = nil
        begin(members.isEmpty ? .empty : .assigning, at: now)
    }

    /// Returns the group as a member sees it after joining; nil while the member waits. Only the leader sees the other members.
    func answer(to joined: Membership) throws(StreamError) -> ConsumerGroup? {
        try checkInstance(joined.instance, of: joined.member)
        guard let index = members.firstIndex(where: { $0.id == joined.member }) else { throw .unknownMember }
        guard generation >= joined.generation else { return nil }
        guard phase != .joining else { throw .rebalancing }
        var seen = self
        if index != Self.leaderIndex { seen.members = [members[Self.leaderIndex]] }
        return seen
    }

    // MARK: - A generation

    private func index(of membership: Membership) throws(StreamError) -> Int {
        try checkInstance(membership.instance, of: membership.member)
        guard let index = members.firstIndex(where: { $0.id == membership.member }) else { throw .unknownMember }
        guard membership.generation == generation else { throw .staleGeneration }
        return index
    }

    /// Notes that a member is alive, and returns its index.
    @discardableResult
    mutating func noteAlive(_ membership: Membership, at now: Int) throws(StreamError) -> Int {
        let index = try index(of: membership)
        members[index].deadline = now + members[index].sessionTimeout
        return index
    }

    /// Lets a member wait for its assignment. The leader brings the assignments of all members.
    mutating func sync(_ membership: Membership, _ assignments: [String: [UInt8]], at now: Int) throws(StreamError) {
        guard assignments.anyOrder.allSatisfy({ $0.value.count <= Self.memberBytesMax }) else {
            throw .limitReached("bytes of an assignment", limit: Self.memberBytesMax)
        }
        let index = try noteAlive(membership, at: now)
        guard phase == .assigning else { return }
        members[index].isWaiting = true
        guard index == Self.leaderIndex else { return }
        for index in members.indices { members[index].assignment = assignments[members[index].id] ?? [] }
        isAssigned = true
        begin(.stable, at: now)
    }

    /// Returns the assignment of a member; nil while the member waits for the leader.
    func assignment(of membership: Membership) throws(StreamError) -> [UInt8]? {
        let index = try index(of: membership)
        // The assignments outlast the start of the next rebalance, so that a member that has asked in time gets its own.
        if isAssigned == true { return members[index].assignment }
        guard phase != .joining else { throw .rebalancing }
        return nil
    }

    /// Throws unless a member may commit positions. A caller that is no member may commit while the group has no members.
    mutating func allowCommit(by membership: Membership, in partitions: [PartitionID], at now: Int) throws(StreamError)
    {
        let isOutsider = membership.generation < 0
        if isOutsider, memberCount == 0 { return }
        try checkMember(membership, in: partitions, at: now)
        guard phase != .assigning else { throw .rebalancing }
    }

    /// Throws unless a member is in a generation or an epoch in which it may move the positions of some partitions.
    mutating func checkMember(_ membership: Membership, in partitions: [PartitionID], at now: Int) throws(StreamError) {
        if isIncremental {
            try incremental.checkCommit(by: membership, in: partitions)
        } else {
            try noteAlive(membership, at: now)
        }
    }

    // MARK: - Leaving

    /// Removes a member. A tool may name a static member by its instance alone.
    mutating func leave(_ named: String, instance: String? = nil, at now: Int) throws(StreamError) {
        let id = named.isEmpty ? index(ofInstance: instance).map { members[$0].id } ?? "" : named
        try checkInstance(instance, of: id)
        guard members.contains(where: { $0.id == id }) else { throw .unknownMember }
        remove([id], at: now)
    }

    /// Returns the time at which a member is removed; nil while the member waits for the others.
    private func deadline(of member: Member) -> Int? {
        guard !member.isWaiting else { return nil }
        return phase == .stable ? member.deadline : min(member.deadline, phaseDeadline)
    }

    /// Returns the members whose time is up, unless they have sent heartbeats.
    func overdueMembers(at now: Int) -> [Member] { members.filter { deadline(of: $0).map { $0 <= now } == true } }

    /// Returns true if a rebalance has waited for its whole time, so that heartbeats no longer keep a member.
    func isRebalanceOverdue(at now: Int) -> Bool { phase != .stable && phaseDeadline <= now }

    /// Removes the overdue members that are silent, or delay a rebalance.
    mutating func expire(at now: Int, isSilent: (String) -> Bool = { _ in true }) {
        let isOverdue = isRebalanceOverdue(at: now)
        let endsJoining = isOverdue && phase == .joining
        // A static member keeps its share for its whole session, even if it misses a rebalance.
        let late = overdueMembers(at: now).filter {
            isSilent($0.id) || isOverdue && !(endsJoining && $0.instance != nil)
        }
        remove(late.map(\.id), at: now)
        guard endsJoining, phase == .joining else { return }
        guard members.contains(where: \.isWaiting) else { return begin(.joining, at: now) }
        // The leader must be a member that has joined.
        members = members.filter(\.isWaiting) + members.filter { !$0.isWaiting }
        beginGeneration(at: now)
    }

    /// Begins a rebalance or an epoch, because a subscribed topic has changed its partitions or was deleted.
    mutating func rebalance(afterDeleting topic: String?, at now: Int, _ partitions: IncrementalGroup.Partitions) {
        guard memberCount > 0 else { return }
        if let topic { deletedTopics = (deletedTopics ?? []) + [topic] }
        if isIncremental {
            incremental.beginEpoch(partitions)
        } else if phase != .joining {
            begin(.joining, at: now)
        }
    }

    /// Removes all members, so that they join again and go on from the committed positions.
    mutating func removeMembers(at now: Int) {
        remove(members.map(\.id), at: now)
        incremental.removeMembers()
    }

    /// Returns true if the subscription of a member names a stream. Other bytes that look the same cost only a rebalance.
    func subscribes(to stream: String) -> Bool {
        if isIncremental { return incremental.members.contains { $0.topics.contains(stream) } }
        var name = ByteWriter()
        name.string(stream)
        return members.contains { $0.strategies.contains { $0.subscription.contains(name.written) } }
    }

    /// Removes all members if the log has been restored, because their offsets may lie beyond new records.
    mutating func enter(_ history: HistoryID?, at now: Int) {
        guard history != self.history else { return }
        self.history = history
        removeMembers(at: now)
    }

    private mutating func remove(_ ids: [String], at now: Int) {
        guard !ids.isEmpty else { return }
        members.removeAll { ids.contains($0.id) }
        if phase != .joining { begin(.joining, at: now) }
        beginGenerationIfAllJoined(at: now)
    }

    // MARK: - Invariants

    /// Returns a sentence for each broken invariant of the group.
    func checkInvariants() -> [String] {
        var violations = incremental.checkInvariants()
        func require(_ condition: Bool, _ violation: @autoclosure () -> String) {
            if !condition { violations.append(violation()) }
        }
        require(Set(members.map(\.id)).count == members.count, "Two members have the same ID.")
        require(members.isEmpty || !isIncremental, "The members use two protocols.")
        require(members.isEmpty == (phase == .empty), "The phase is \(phase), with \(members.count) members.")
        require(members.allSatisfy { $0.kind == kind }, "A member is not of the kind \"\(kind)\".")
        switch phase {
        case .empty:
            break
        case .joining:
            require(!members.allSatisfy(\.isWaiting), "All members have joined, but no generation has begun.")
        case .assigning:
            require(members.first?.isWaiting != true, "The leader waits for its own assignments.")
            require(members.allSatisfy(\.assignment.isEmpty), "A member has an assignment of an earlier generation.")
        case .stable:
            require(!members.contains(where: \.isWaiting), "A member of a stable group waits, and would never expire.")
        }
        if phase == .assigning || phase == .stable {
            require(
                members.allSatisfy { $0.subscription(for: strategy) != nil },
                "A member does not support the strategy \"\(strategy)\".")
        }
        return violations
    }
}
