import Lockstep

/// The members of a consumer group that use Kafka's `consumer` protocol (KIP-848), in which the coordinator assigns the partitions.
///
/// Each change of the members or of their topics begins an epoch, with a target for each member. A member enters that epoch when it has given up the
/// partitions outside its target, and it gets a partition when no other member has that partition. So no member waits for the whole group.
/// Times are in milliseconds. A method that throws changes nothing.
@Wire
package struct IncrementalGroup: Codable, Sendable, Equatable {
    /// Returns the partitions of the topic with a name; none if there is no such topic.
    typealias Partitions = (_ topic: String) -> [PartitionID]

    /// A member's only request. A value that is nil has not changed since the member's last heartbeat.
    @Wire
    package struct Heartbeat: Codable, Sendable {
        /// The values of ``epoch`` with which a member joins, leaves, and leaves only until its instance has restarted.
        package static let joining = 0
        package static let leaving = -1
        package static let restarting = -2

        package let member: String
        package let epoch: Int
        package let client: String
        package let host: String
        /// Kafka's `group.instance.id` of a static member.
        package var instance: String?
        /// The time in which the member gives up a partition.
        package var rebalanceTimeout: Int?
        package var topics: [String]?
        package var assignor: Assignor?
        /// The partitions that the member reads.
        package var owned: [PartitionID]?

        package init(member: String, epoch: Int, client: String, host: String) {
            self.member = member
            self.epoch = epoch
            self.client = client
            self.host = host
        }

        /// True if the member repeats all that it knows, as it does after a lost answer.
        fileprivate var isFull: Bool { epoch == Self.joining || rebalanceTimeout != nil && owned != nil }
    }

    @Wire
    package struct Answer: Codable, Sendable {
        package let epoch: Int
        /// The partitions that the member may read; nil if the member knows them.
        package let assignment: [PartitionID]?
    }

    /// A partition that a member may read, or has yet to give up.
    @Wire
    struct Holding: Codable, Sendable, Equatable {
        let partition: PartitionID
        /// The member's epoch when it has got the partition.
        let since: Int
    }

    @Wire
    package struct Member: Codable, Sendable, Equatable {
        package fileprivate(set) var id: String
        package let instance: String?
        /// The member that this member has replaced as its instance. Some clients name their instance only when they join.
        fileprivate var replacedID: String?
        package fileprivate(set) var client = ""
        package fileprivate(set) var host = ""
        /// The subscribed topics, in the order of their names.
        package fileprivate(set) var topics: [String] = []
        fileprivate var assignor: Assignor?
        fileprivate(set) var rebalanceTimeout = IncrementalGroup.sessionTimeout
        package fileprivate(set) var epoch = 0
        /// The epoch that the member still has if it has lost the last answer.
        fileprivate var previousEpoch = 0
        /// The partitions that the member should have in the group's epoch.
        package fileprivate(set) var target: [PartitionID] = []
        fileprivate var assigned: [Holding] = []
        /// The partitions that the member was told to give up, and has not confirmed as given up.
        fileprivate var revoked: [Holding] = []
        /// The time by which the member has to give up the revoked partitions.
        fileprivate var revocationDeadline = 0

        /// The partitions that the member may read.
        package var assignment: [PartitionID] { assigned.map(\.partition) }

        fileprivate var holdings: [Holding] { assigned + revoked }

        func isRevocationOverdue(at now: Int) -> Bool { !revoked.isEmpty && revocationDeadline <= now }
    }

    /// The time without a heartbeat after which a member is removed, which is the default of Kafka's `group.consumer.session.timeout.ms`.
    static let sessionTimeout = 45_000
    /// The time between two heartbeats. A rebalance takes two of them, and a heartbeat that changes nothing is only a query.
    package static let heartbeatInterval = 1000
    /// The most subscriptions of all members together, because each epoch goes through them.
    private static let subscriptionsMax = 200_000

    package private(set) var epoch = 0
    /// The members in the order in which they have joined.
    package private(set) var members: [Member] = []

    /// The assignor that most members ask for.
    package var assignor: Assignor {
        members.count { $0.assignor == .range } > members.count { $0.assignor == .uniform } ? .range : .uniform
    }

    /// True if each member has its target.
    package var isStable: Bool { members.allSatisfy { $0.epoch == epoch && $0.assigned.count == $0.target.count } }

    // MARK: - Heartbeats

    /// Takes a member's heartbeat, and brings that member as near to its target as the other members allow.
    mutating func receive(_ heartbeat: Heartbeat, at now: Int, _ partitions: Partitions) throws(StreamError) -> Answer {
        let known = try index(of: heartbeat)
        if let known, heartbeat.epoch < Heartbeat.joining {
            let staysAssigned = heartbeat.epoch == Heartbeat.restarting && members[known].instance != nil
            if !staysAssigned { remove([heartbeat.member], partitions) }
            return Answer(epoch: heartbeat.epoch, assignment: nil)
        }
        let former = known.map { members[$0] }
        let member = try updated(former, by: heartbeat)
        let index = known ?? members.count
        if known == nil { members.append(member) } else { members[index] = member }
        if member.topics != former?.topics || member.assignor != former?.assignor { beginEpoch(partitions) }
        reconcile(index, owning: heartbeat.epoch == Heartbeat.joining ? [] : heartbeat.owned, at: now)
        let isNews =
            heartbeat.isFull || heartbeat.epoch != members[index].epoch || members[index].assigned != former?.assigned
        return Answer(epoch: members[index].epoch, assignment: isNews ? members[index].assignment : nil)
    }

    /// Returns the place of a heartbeat's member; nil for a new member. A member that joins takes the place of its instance.
    private func index(of heartbeat: Heartbeat) throws(StreamError) -> Int? {
        let byID = members.firstIndex { $0.id == heartbeat.member }
        let byInstance = heartbeat.instance.flatMap { instance in members.firstIndex { $0.instance == instance } }
        if let byID, heartbeat.instance != nil, byInstance != byID { throw .fencedInstance }
        if members.contains(where: { $0.replacedID == heartbeat.member }) { throw .fencedInstance }
        if heartbeat.epoch == Heartbeat.joining { return byID ?? byInstance }
        guard let byID else { throw byInstance == nil ? .unknownMember : .fencedInstance }
        let member = members[byID]
        guard heartbeat.epoch > Heartbeat.joining, heartbeat.epoch != member.epoch else { return byID }
        let hasOnlyLostAnswer =
            heartbeat.epoch == member.previousEpoch
            && heartbeat.owned.map { Set($0).isSubset(of: member.holdings.map(\.partition)) } == true
        guard hasOnlyLostAnswer else { throw .staleMemberEpoch }
        return byID
    }

    /// Returns a known or a new member with the values of its heartbeat.
    private func updated(_ former: Member?, by heartbeat: Heartbeat) throws(StreamError) -> Member {
        guard former != nil || members.count < ConsumerGroup.membersMax else {
            throw .limitReached("members of a consumer group", limit: ConsumerGroup.membersMax)
        }
        var member = former ?? Member(id: heartbeat.member, instance: heartbeat.instance)
        if heartbeat.epoch == Heartbeat.joining {
            if member.id != heartbeat.member { member.replacedID = exchange(&member.id, with: heartbeat.member) }
            member.client = heartbeat.client
            member.host = heartbeat.host
            member.assignor = heartbeat.assignor
        }
        if let assignor = heartbeat.assignor { member.assignor = assignor }
        if let timeout = heartbeat.rebalanceTimeout {
            member.rebalanceTimeout = min(timeout, ConsumerGroup.Member.rebalanceTimeoutMax)
        }
        guard let topics = heartbeat.topics else { return member }
        // No topic can have another name, and such a name may be long.
        let valid = Set(topics.filter(Topic.isValid)).sorted()
        let others = members.reduce(0) { $0 + $1.topics.count } - member.topics.count
        guard others + valid.count <= Self.subscriptionsMax else {
            throw .limitReached("subscriptions of a consumer group", limit: Self.subscriptionsMax)
        }
        member.topics = valid
        return member
    }

    /// - Parameter owned: The partitions that the member has reported with this heartbeat.
    private mutating func reconcile(_ index: Int, owning owned: [PartitionID]?, at now: Int) {
        var member = members[index]
        if member.epoch == epoch, member.assigned.count == member.target.count { return }
        defer { members[index] = member }
        if !member.revoked.isEmpty {
            guard let owned, Set(owned).isDisjoint(with: member.revoked.map(\.partition)) else { return }
            member.revoked = []
        }
        let target = Set(member.target)
        member.revoked = member.assigned.filter { !target.contains($0.partition) }
        guard member.revoked.isEmpty else {
            member.assigned.removeAll { !target.contains($0.partition) }
            member.revocationDeadline = now + member.rebalanceTimeout
            return
        }
        if member.epoch != epoch { member.previousEpoch = exchange(&member.epoch, with: epoch) }
        let others = members.indices.filter { $0 != index }.flatMap { members[$0].holdings }
        let held = Set((others + member.assigned).map(\.partition))
        member.assigned += member.target.filter { !held.contains($0) }.map { Holding(partition: $0, since: epoch) }
    }

    // MARK: - Epochs

    /// Begins an epoch with new targets, because the members or the partitions of their topics have changed.
    mutating func beginEpoch(_ partitions: Partitions) {
        // Kafka's `member_epoch` has 32 bits, and must be positive.
        epoch = epoch % Int(Int32.max) + 1
        // A static member gets the same ranges after its restart.
        let order = members.indices.sorted { members[$0].rangeName < members[$1].rangeName }
        var subscribers: [String: [Int]] = [:]
        for index in order {
            for topic in members[index].topics { subscribers[topic, default: []].append(index) }
        }
        let subscriptions = subscribers.sorted { $0.key < $1.key }.map {
            Assignor.Subscription(partitions: partitions($0.key), members: $0.value)
        }
        for (index, target) in assignor.assign(subscriptions, previous: members.map(\.target)).enumerated() {
            members[index].target = target
        }
    }

    /// Removes members, and gives their partitions to the others.
    mutating func remove(_ ids: [String], _ partitions: Partitions) {
        guard members.contains(where: { ids.contains($0.id) }) else { return }
        members.removeAll { ids.contains($0.id) }
        beginEpoch(partitions)
    }

    /// Removes all members, so that they join again and continue from the committed positions.
    mutating func removeMembers() { members = [] }

    /// Throws unless a member may commit positions in some partitions.
    ///
    /// A commit may cross the answer that begins an epoch. So an earlier epoch suffices for the partitions that the member has had since then (KIP-1251).
    func checkCommit(by membership: ConsumerGroup.Membership, in partitions: [PartitionID]) throws(StreamError) {
        guard let member = members.first(where: { $0.id == membership.member }) else { throw .unknownMember }
        if membership.generation == member.epoch { return }
        let held = Set(member.holdings.filter { $0.since <= membership.generation }.map(\.partition))
        guard membership.generation < member.epoch, held.isSuperset(of: partitions) else { throw .staleMemberEpoch }
    }

    // MARK: - Invariants

    /// Returns a sentence for each broken invariant of the group.
    func checkInvariants() -> [String] {
        func hasRepeats(_ values: [some Hashable]) -> Bool { Set(values).count < values.count }

        var violations: [String] = []
        if hasRepeats(members.map(\.id)) { violations.append("Two members have the same ID.") }
        if hasRepeats(members.compactMap(\.instance)) { violations.append("Two members have the same instance.") }
        if hasRepeats(members.flatMap(\.target)) { violations.append("A partition is the target of two members.") }
        if hasRepeats(members.flatMap(\.holdings).map(\.partition)) {
            violations.append("Two members hold one partition.")
        }
        for member in members
        where member.epoch == epoch && !Set(member.target).isSuperset(of: member.holdings.map(\.partition)) {
            violations.append("\(member.id) has entered the epoch with a partition outside its target.")
        }
        return violations
    }
}

extension IncrementalGroup.Member {
    /// The name by which the members are ordered for their ranges.
    fileprivate var rangeName: String { instance ?? id }
}
