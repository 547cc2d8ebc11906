import FoundationEssentials
@_spi(Services) import Lockstep
import LockstepCollections
import Synchronization

/// The topics, the consumer groups and the transactional IDs of a set of streams. It has no records, and never calls a shard.
///
/// Times are in milliseconds since 1970. A **stamp** is a rising number in microseconds, so that it does not repeat after a restore.
/// Every replica runs the same updates, so a method must not trap on any input.
@Replicated
distributed actor StreamCoordinator: ResultAware, GaugeReporting, ChecksBeforeChanging {
    @Wire
    struct Catalogue: Codable, Sendable {
        /// The stamp of the last change of any topic.
        let revision: Int
        let topics: [Topic]
    }

    /// The positions of a group, and the partitions in which open transactions may change them.
    @Wire
    struct Committed: Codable, Sendable {
        let positions: [Position]
        let pending: [PartitionName]
    }

    private var lastStamp = 0
    private var topics = ReplicatedSortedMap<String, Topic>()
    private var revision = 0
    private var partitionCount = 0
    /// The number of partitions with which topics were ever created.
    private var nextTurn = 0
    /// The stamp of the last deletion. The first value is above the numbers that producers may have brought from Kafka.
    private var lastDeletion = 1 << 40

    /// The consumer groups that have members or positions.
    private var groups = ReplicatedSortedMap<String, ConsumerGroup>()
    /// The names of the groups that have members.
    private var liveGroups = ReplicatedSortedMap<String, Bool>()
    /// The positions in a deleted stream stay until ``discard(_:)`` removes them.
    private var positions = ReplicatedSortedMap<PositionKey, Position>()
    /// The last permission of each partition's cleaner, until a commit has interrupted that cleaner.
    private var removals = ReplicatedSortedMap<PartitionID, TombstoneRemoval>()

    private var producers = ReplicatedSortedMap<String, TransactionalProducer>()
    /// The transactional ID of each open transaction.
    private var openTransactions = ReplicatedSortedMap<Int, String>()
    private var decisions = ReplicatedSortedMap<Int, Decision>()

    private var actors = ReplicatedSortedMap<ActorConsumer.Key, ActorConsumer>()
    /// The last call of each actor that has calls in the outbox.
    private var lastCalls = ReplicatedMap<EffectID, ActorConsumer.Key>()

    @Local private var observations: NodeObservations

    init(actorSystem: LockstepSystem, _ observations: NodeObservations) {
        self.actorSystem = actorSystem
        self.observations = observations
    }

    private var now: Int { context.now.milliseconds }

    private func nextStamp() -> Int {
        lastStamp = max(lastStamp + 1, Int(context.now.nanoseconds / 1000))
        return lastStamp
    }

    @Query distributed func stamp() -> Int { lastStamp }

    /// Refuses an update that would be earlier than its cause in a shard, because a mirror could then keep the update without its cause.
    private func checkTime(follows cause: Timestamp?) throws(Retry) {
        if let cause, context.now < cause, cause < context.now + .microseconds(LogLimits.clockSkewMax) { throw .later }
    }

    // MARK: - Topics

    /// Returns the topics with some names, without the names that have no topic. For nil it returns all topics.
    @Query distributed func describe(_ names: [String]?) -> Catalogue {
        Catalogue(revision: revision, topics: names?.compactMap { topics[$0] } ?? topics.map(\.value))
    }

    /// Creates a topic. With `isTrial` the method makes all checks, and creates nothing.
    distributed func create(
        _ name: String, partitions count: Int, _ settings: TopicSettings, shardCount: Int, isTrial: Bool
    ) throws {
        guard topics[name] == nil else { throw StreamError.streamExists(name) }
        let topic = try newTopic(name, partitions: count, settings, shardCount: shardCount)
        if !isTrial { add(topic) }
    }

    /// Returns a topic that would fit, beside the present topics or in place of the topic with its name.
    private func newTopic(_ name: String, partitions count: Int, _ settings: TopicSettings, shardCount: Int) throws
        -> Topic
    {
        guard Topic.isValid(name) else { throw StreamError.invalidName(name) }
        guard topics.count < LogLimits.streamsMax || topics[name] != nil else {
            throw StreamError.limitReached("streams", limit: LogLimits.streamsMax)
        }
        var topic = Topic(
            name: name, number: nextStamp(), settings: settings, firstTurn: nextTurn, lastEarlierProducer: lastDeletion)
        try addPartitions(to: &topic, upTo: count, shardCount: shardCount)
        return topic
    }

    private func add(_ topic: Topic) {
        let name = topic.name
        nextTurn += topic.homes.count
        save(topic)
        // These members would go on at the offsets of the deleted topic.
        for (group, _) in liveGroups where groups[group]?.deletedTopics?.contains(name) == true {
            change(group) { $0.removeMembers(at: now) }
        }
        // A classic member finds the topic in its metadata, and asks for a rebalance.
        for (group, _) in liveGroups where current(group).isIncremental && current(group).subscribes(to: name) {
            change(group) { $0.rebalance(afterDeleting: nil, at: now, partitions) }
        }
    }

    /// Returns the positions of all groups in a topic.
    @Query distributed func positions(inTopic number: Int) -> [GroupPosition] {
        positions[PositionKey.first(in: number)..<PositionKey.first(in: number + 1)].map(GroupPosition.init)
    }

    /// Deletes the topic with the name of a former topic, if there is one, and creates a topic like the former topic in the same update.
    /// So no client can create an empty topic in between. The new partitions serve when they have been copied.
    distributed func restore(_ former: Topic, positions: [GroupPosition], shardCount: Int) throws -> Topic {
        let present = topics[former.name]
        if let present, let consumer = actors.consumers(of: present.number).first {
            throw StreamError.invalidSetting(
                "The actor consumer \"\(consumer.key.name)\" would stop with the present topic \"\(former.name)\". Remove that consumer first."
            )
        }
        // Nothing may fail after the deletion.
        _ = try newTopic(former.name, partitions: former.homes.count, former.settings, shardCount: shardCount)
        if let present { _ = try delete(present[0]) }
        var topic = try newTopic(former.name, partitions: former.homes.count, former.settings, shardCount: shardCount)
        topic.moved = Array(topic.homes.indices)
        topic.formerCounts = former.formerCounts
        add(topic)
        for entry in positions where topic.homes.indices.contains(entry.key.partition) {
            var position = entry.position
            position.stamp = topic.number
            set(position, for: PositionKey(topic[entry.key.partition].id, entry.key.group))
        }
        return try self.topic(of: topic[0])
    }

    distributed func grow(_ partition: PartitionAddress, to count: Int, shardCount: Int, isTrial: Bool) throws {
        var topic = try topic(of: partition)
        guard !topic.settings.isCompacted else { throw topic.growthWithCompaction }
        topic.formerCounts.append(topic.homes.count)
        try addPartitions(to: &topic, upTo: count, shardCount: shardCount)
        guard !isTrial else { return }
        save(topic)
        rebalanceSubscribers(of: topic.name)
    }

    private func addPartitions(to topic: inout Topic, upTo count: Int, shardCount: Int) throws(StreamError) {
        guard count > topic.homes.count, count <= LogLimits.partitionsPerStreamMax else {
            throw .invalidPartitionCount(count)
        }
        let added = topic.homes.count..<count
        let otherCount = partitionCount - (topics[topic.name]?.homes.count ?? 0)
        guard otherCount + count <= LogLimits.partitionsMax else {
            throw .limitReached("partitions", limit: LogLimits.partitionsMax)
        }
        for index in added { topic.homes.append(topic.home(of: index, among: shardCount)) }
    }

    /// Replaces the settings of a topic, unless the topic has changed since a revision.
    distributed func configure(_ name: String, _ settings: TopicSettings, after revision: Int) throws {
        guard var topic = topics[name], topic.revision == revision else { throw Retry.later }
        topic.settings = settings
        save(topic)
    }

    /// Deletes a topic at once, and leaves its positions to a timer.
    distributed func delete(_ first: PartitionAddress) throws -> Topic {
        let topic = try topic(of: first)
        let name = topic.name
        try checkingLimits { timer(after: .zero).discard(topic[0]) }
        for (key, _) in actors.consumers(of: topic.number) { actors[key] = nil }
        for partition in topic.partitions { removals[partition.id] = nil }
        topics[name] = nil
        partitionCount -= topic.homes.count
        revision = nextStamp()
        lastDeletion = revision
        rebalanceSubscribers(of: name)
        return topic
    }

    /// Removes some positions in a deleted topic, and sets a timer for the rest.
    distributed func discard(_ partition: PartitionAddress) throws {
        let number = partition.id.stream
        guard topics[partition.topic]?.number != number else { return }
        let keys = positions[PositionKey.first(in: number)...].prefix(LogLimits.removalsMax).map(\.key).filter {
            $0.stream == number
        }
        for key in keys { set(nil, for: key) }
        if keys.count == LogLimits.removalsMax { try checkingLimits { timer(after: .zero).discard(partition) } }
    }

    /// Begins to move a partition to the shard in which it belongs, unless a partition of its topic is moving.
    distributed func beginMove(of partition: PartitionAddress, shardCount: Int) throws -> Topic {
        var topic = try topic(of: partition)
        let move = Topic.Move(
            index: partition.id.index, target: topic.home(of: partition.id.index, among: shardCount), stamp: nextStamp()
        )
        guard topic.move == nil, topic.homes[move.index] != move.target else { return topic }
        topic.move = move
        return save(topic)
    }

    distributed func cancelMove(in name: String, revision: Int) {
        guard var topic = topics[name], topic.revision == revision else { return }
        topic.move = nil
        save(topic)
    }

    distributed func endMove(in name: String, revision: Int, after cause: Timestamp) throws -> Topic {
        try checkTime(follows: cause)
        guard var topic = topics[name], topic.revision == revision, let move = topic.move.take() else {
            throw Retry.later
        }
        topic.homes[move.index] = move.target
        if !topic.hasMoved(move.index) { topic.moved = (topic.moved ?? []) + [move.index] }
        return save(topic)
    }

    /// Takes a shard's later copy of a topic. Only a restore from backups of different moments puts a shard ahead.
    distributed func catchUp(with copy: Topic) {
        guard let topic = topics[copy.name], topic.number == copy.number, topic.revision < copy.revision,
            copy.revision < .max / 2
        else { return }
        lastStamp = max(lastStamp, copy.revision)
        save(copy)
    }

    private func topic(of partition: PartitionAddress) throws(StreamError) -> Topic {
        guard let topic = topics[partition.topic], topic.number == partition.id.stream else {
            throw .noSuchStream(partition.topic)
        }
        guard topic.homes.indices.contains(partition.id.index) else {
            throw .noSuchPartition(partition.id.index, stream: topic.name)
        }
        return topic
    }

    @discardableResult
    private func save(_ changed: Topic) -> Topic {
        var topic = changed
        revision = nextStamp()
        topic.revision = revision
        partitionCount += topic.homes.count - (topics[topic.name]?.homes.count ?? 0)
        topics[topic.name] = topic
        return topic
    }

    // MARK: - Consumer groups

    /// Returns a group, without the members that a restore has outdated.
    private func current(_ name: String) -> ConsumerGroup {
        var group = groups[name] ?? ConsumerGroup()
        group.enter(context.history, at: now)
        return group
    }

    private func checkRoom(for group: String) throws(StreamError) {
        guard (1...LogLimits.groupNameBytesMax).contains(group.utf8.count) else { throw .invalidGroupName }
        try groups.checkSpelling(of: group)
        guard groups.count < LogLimits.groupsMax || groups[group] != nil else {
            throw .limitReached("consumer groups", limit: LogLimits.groupsMax)
        }
    }

    private func change<Result>(_ name: String, _ body: (inout ConsumerGroup) throws -> Result) rethrows -> Result {
        var group = current(name)
        let result = try body(&group)
        group.lastUse = now
        groups[name] = group.memberCount == 0 && group.positionCount <= 0 ? nil : group
        liveGroups[name] = group.memberCount == 0 ? nil : true
        return result
    }

    private func rebalanceSubscribers(of topic: String) {
        for (name, _) in liveGroups where current(name).subscribes(to: topic) {
            change(name) { $0.rebalance(afterDeleting: topics[topic] == nil ? topic : nil, at: now, partitions) }
        }
    }

    private func partitions(of topic: String) -> [PartitionID] { topics[topic]?.partitions.map(\.id) ?? [] }

    /// Answers a heartbeat of the `consumer` protocol that changes nothing. Returns nil if the heartbeat needs ``reconcile(_:in:)``.
    @Query distributed func answerIfUnchanged(_ heartbeat: IncrementalGroup.Heartbeat, in name: String) throws
        -> IncrementalGroup.Answer?
    {
        var group = current(name)
        let former = group.incremental
        // A heartbeat that begins an epoch changes the group anyway, so the query need not find the real targets.
        let answer = try group.receive(heartbeat, at: now) { _ in [] }
        observations.heardMembers.withLock { _ = $0.insert(heartbeat.member) }
        return group.incremental == former ? answer : nil
    }

    distributed func reconcile(_ heartbeat: IncrementalGroup.Heartbeat, in name: String) throws
        -> IncrementalGroup.Answer
    {
        try checkRoom(for: name)
        return try change(name) { try $0.receive(heartbeat, at: now, partitions) }
    }

    /// Returns the ID with which a new member joins. A member that repeats its first request then leaves no second member behind.
    distributed func newMember(for client: String) -> String {
        ConsumerGroup.newID(for: client, context.uuid().uuidString.lowercased(), at: now)
    }

    /// Lets a member join a group. The result has the first generation that ``answer(to:)`` can return for the member.
    distributed func join(_ group: String, as member: ConsumerGroup.Member) throws -> ConsumerGroup.Membership {
        try checkRoom(for: group)
        let generation = try change(group) { try $0.join(member, at: now) }
        return ConsumerGroup.Membership(
            group: group, member: member.id, generation: generation, instance: member.instance)
    }

    @Query distributed func answer(to joined: ConsumerGroup.Membership) throws -> ConsumerGroup? {
        try current(joined.group).answer(to: joined)
    }

    distributed func sync(_ membership: ConsumerGroup.Membership, _ assignments: [String: [UInt8]]) throws {
        try change(membership.group) { try $0.sync(membership, assignments, at: now) }
    }

    @Query distributed func assignment(of membership: ConsumerGroup.Membership) throws -> [UInt8]? {
        try current(membership.group).assignment(of: membership)
    }

    /// Keeps a member in its group without an update. Throws ``StreamError/rebalancing`` if the member has to join again.
    @Query distributed func heartbeat(_ membership: ConsumerGroup.Membership) throws {
        var group = current(membership.group)
        try group.noteAlive(membership, at: now)
        noteHeard(membership)
        if group.phase == .joining { throw StreamError.rebalancing }
    }

    private func noteHeard(_ membership: ConsumerGroup.Membership) {
        if membership.generation >= 0 { observations.heardMembers.withLock { _ = $0.insert(membership.member) } }
    }

    /// Returns the members that this replica has heard since the last call.
    @Query distributed func takeHeardMembers() -> Set<String> {
        observations.heardMembers.withLock { exchange(&$0, with: []) }
    }

    distributed func leave(_ group: String, member: String, instance: String?) throws {
        try change(group) { group in
            if group.isIncremental {
                try group.remove(incremental: member, instance: instance, partitions)
            } else {
                try group.leave(member, instance: instance, at: now)
            }
        }
    }

    distributed func expire(_ silent: [String], in group: String) {
        change(group) { group in
            group.expire(at: now, isSilent: silent.contains)
            group.expire(incremental: silent, at: now, partitions)
        }
    }

    @Query distributed func group(_ name: String) -> ConsumerGroup? { groups[name] == nil ? nil : current(name) }

    @Query distributed func listGroups() -> [GroupListing] {
        groups.map { name, group in
            GroupListing(name: name, kind: group.kind, stateName: group.stateName, isIncremental: group.isIncremental)
        }
    }

    /// Deletes a group that has no members, with its positions.
    distributed func deleteGroup(_ name: String) throws {
        try groups.checkSpelling(of: name)
        guard groups[name] != nil else { throw StreamError.noSuchGroup(name) }
        guard current(name).memberCount == 0, pendingPartitions(of: name).isEmpty else {
            throw StreamError.groupInUse(name)
        }
        // The positions in deleted streams go too. Otherwise `discard` would count them against a later group of this name.
        var next = positions.first?.key.stream
        while let stream = next {
            for (key, _) in positions[PositionKey.all(of: name, in: stream)] { positions[key] = nil }
            next = positions[PositionKey.first(in: stream + 1)...].first?.key.stream
        }
        change(name) { $0.positionCount = 0 }
    }

    // MARK: - Positions

    private func set(_ position: Position?, for key: PositionKey) {
        let former = exchange(&positions[key], with: position)
        let growth = (position == nil ? 0 : 1) - (former == nil ? 0 : 1)
        // A group can be large, so most commits leave it alone.
        if growth != 0 || !wasUsedLately(key.group, at: now) { change(key.group) { $0.positionCount += growth } }
    }

    private func wasUsedLately(_ group: String, at time: Int) -> Bool {
        groups[group]?.lastUse.map { time < $0 + LogLimits.usePrecision } == true
    }

    private func checkCommit(of committed: [GroupPosition], by membership: ConsumerGroup.Membership) throws(StreamError)
    {
        try checkRoom(for: membership.group)
        var group = current(membership.group)
        try group.allowCommit(by: membership, in: committed.map(\.key.id), at: now)
    }

    /// Returns the positions that can be stored, with their stamp. Those of a topic that was deleted meanwhile end with that topic.
    ///
    /// - Parameter interrupted: The stamps of the removals whose cleaners the caller has interrupted.
    private func admit(_ committed: [GroupPosition], interrupted: Set<Int>) throws -> [GroupPosition] {
        let overtaken = committed.compactMap { entry in
            removals[entry.key.id].flatMap { entry.position.isBefore($0.end) ? $0 : nil }
        }
        guard overtaken.allSatisfy({ interrupted.contains($0.stamp) }) else {
            throw RemovalsUnderWay(removals: overtaken)
        }
        for removal in overtaken { removals[removal.partition.id] = nil }
        let stamp = nextStamp()
        guard positions.count < LogLimits.positionsMax || committed.allSatisfy({ positions[$0.key] != nil }) else {
            throw StreamError.limitReached("positions of consumer groups", limit: LogLimits.positionsMax)
        }
        return committed.filter(hasTopic).map { entry in
            var position = entry.position
            position.stamp = stamp
            return GroupPosition(key: entry.key, position: position)
        }
    }

    private func hasTopic(_ entry: GroupPosition) -> Bool {
        topics[entry.position.partition.stream]?.number == entry.key.stream
    }

    /// Returns false if a commit would change nothing, as the automatic commits of an idle consumer do.
    @Query distributed func needsCommit(
        _ committed: [GroupPosition], as membership: ConsumerGroup.Membership, at time: Int
    ) throws -> Bool {
        try checkCommit(of: committed, by: membership)
        noteHeard(membership)
        let isKept = liveGroups[membership.group] != nil || wasUsedLately(membership.group, at: time)
        let areStored = committed.allSatisfy {
            positions[$0.key]?.offset == $0.position.offset && positions[$0.key]?.note == $0.position.note
        }
        return !(isKept && areStored && pendingPartitions(of: membership.group).isEmpty)
    }

    distributed func commit(
        _ committed: [GroupPosition], as membership: ConsumerGroup.Membership, interrupted: Set<Int>
    ) throws {
        try checkCommit(of: committed, by: membership)
        for entry in try admit(committed, interrupted: interrupted) { set(entry.position, for: entry.key) }
    }

    /// Deletes positions of a group. Returns false for each position that stays, because a member subscribes to its topic.
    distributed func deletePositions(of name: String, in partitions: [PartitionAddress]) throws -> [Bool] {
        try groups.checkSpelling(of: name)
        guard groups[name] != nil else { throw StreamError.noSuchGroup(name) }
        let group = current(name)
        let subscriptions = group.members.map(\.topics) + group.incremental.members.map { Set($0.topics) }
        return partitions.map { partition in
            let isUnused = subscriptions.allSatisfy { $0?.contains(partition.topic) == false }
            if isUnused { set(nil, for: PositionKey(partition.id, name)) }
            return isUnused
        }
    }

    /// Returns the positions that a group has in some topics, or in all topics.
    ///
    /// - Parameter marked: Transactions whose markers the caller has written. The query throws any other decision about the group, so
    ///   that no consumer sees the positions of a transaction before its records.
    @Query distributed func committed(by group: String, in names: [String]?, marked: Set<Int>) throws -> Committed {
        try groups.checkSpelling(of: group)
        let chosen = describe(names).topics
        for (number, decision) in decisions where decision.groups.contains(group) && !marked.contains(number) {
            throw decision
        }
        return Committed(
            positions: chosen.flatMap { positions[PositionKey.all(of: group, in: $0.number)].map(\.value) },
            pending: pendingPartitions(of: group))
    }

    /// Returns true if a consumer group, an open transaction or an actor has a position in a partition that is before an offset.
    @Query distributed func hasConsumer(before offset: Int, in id: PartitionID) -> Bool {
        positions.groups(in: id.stream).contains { positions[PositionKey(id, $0)]?.isBefore(offset) == true }
            || pendingPositions.contains { $0.key.id == id && $0.position.isBefore(offset) }
            || actors.consumers(of: id.stream).contains { $0.value.offsets[id.index].map { $0 < offset } == true }
    }

    /// Lets a cleaner remove the tombstones before an offset, unless a consumer has yet to read them. The cleaner must have read its partition's state before.
    distributed func permitRemoval(before end: Int, in partition: PartitionAddress) throws -> Bool {
        _ = try topic(of: partition)
        guard !hasConsumer(before: end, in: partition.id) else { return false }
        // An earlier cleaner may still run.
        let furthest = removals[partition.id].map { max($0.end, end) } ?? end
        removals[partition.id] = TombstoneRemoval(partition: partition, end: furthest, stamp: nextStamp())
        return true
    }

    /// The positions that the open transactions may commit.
    private var pendingPositions: [GroupPosition] {
        openTransactions.compactMap { producers[$0.value]?.open }.flatMap(\.positions)
    }

    private func pendingPartitions(of group: String) -> [PartitionName] {
        openTransactions.compactMap { producers[$0.value]?.open }.filter { $0.groups.contains(group) }.flatMap(
            \.positions
        )
        .filter { $0.key.group == group }.map(\.position.partition)
    }

    // MARK: - Transactions

    /// Returns a number for an idempotent producer.
    distributed func newProducer() -> Int { nextStamp() }

    /// Aborts the open transaction of an ID, and returns its next epoch. A temporary ID begins its transaction at once.
    distributed func initialize(_ id: String, timeout: Int, known: ProducerEpoch?, isTemporary: Bool) throws
        -> TransactionalProducer
    {
        guard LogLimits.transactionTimeouts.contains(timeout) else { throw StreamError.invalidTransactionTimeout }
        guard id.utf8.count <= LogLimits.groupNameBytesMax else {
            throw StreamError.limitReached("bytes of a transactional ID", limit: LogLimits.groupNameBytesMax)
        }
        try producers.checkSpelling(of: id)
        var producer = TransactionalProducer(at: nextStamp(), in: context.history)
        if var former = producers[id] {
            let isRestored = former.history != context.history
            guard !isRestored || known == nil else { throw StreamError.fencedProducer }
            try former.beginEpoch(after: known, at: nextStamp())
            if isRestored { try save(former, as: id) } else { producer = former }
        } else if producers.count >= LogLimits.transactionalIDsMax {
            throw StreamError.limitReached("transactional IDs", limit: LogLimits.transactionalIDsMax)
        }
        producer.timeout = timeout
        producer.isTemporary = isTemporary
        if isTemporary { try producer.apply(.addPartitions([]), on: nil, at: nextStamp()) }
        try save(producer, as: id)
        return producer
    }

    /// Runs a request of a transactional producer, and returns the decision whose markers the caller has to write.
    ///
    /// - Parameter marked: Transactions whose markers are written. They travel with a request, which saves an update for each transaction.
    distributed func apply(
        _ request: TransactionalProducer.Request, by caller: TransactionalProducer.Caller, after cause: Timestamp?,
        marked: [Int]
    ) throws -> Decision? {
        forget(marked)
        try checkTime(follows: cause)
        if case .addGroup(let group) = request { try checkRoom(for: group) }
        var producer = try producer(of: caller)
        let partitions = producer.open?.partitions ?? []
        try producer.apply(request, on: caller.connection, at: nextStamp())
        if case .end(isCommit: true) = request,
            let lost = partitions.first(where: { topics[$0.topic]?.number != $0.id.stream })
        {
            throw StreamError.invalidTransaction("its topic \"\(lost.topic)\" was deleted")
        }
        try save(producer, as: caller.id)
        return producer.lastMarker.flatMap { decisions[$0.transaction] }
    }

    /// Adds positions to a transaction. Older clients name no member, and are fenced by their transactional ID alone.
    distributed func addPositions(
        _ committed: [GroupPosition], as membership: ConsumerGroup.Membership, by caller: TransactionalProducer.Caller,
        interrupted: Set<Int>
    ) throws {
        _ = try producer(of: caller)
        if membership.generation >= 0 || !membership.member.isEmpty {
            var group = current(membership.group)
            try group.checkMember(membership, in: committed.map(\.key.id), at: now)
        }
        let admitted = try admit(committed, interrupted: interrupted)
        _ = try apply(.addPositions(admitted, group: membership.group), by: caller, after: nil, marked: [])
    }

    /// Aborts a transaction whose time is up, or for an operator. Returns false if the transaction has ended.
    @discardableResult
    distributed func abort(_ transaction: Int) throws -> Bool {
        guard let id = openTransactions[transaction], var producer = producers[id] else { return false }
        try producer.beginEpoch(after: producer.producer, at: nextStamp())
        try save(producer, as: id)
        return true
    }

    /// Forgets the decisions whose markers are written.
    distributed func forget(_ marked: [Int]) {
        for number in marked { decisions[number] = nil }
    }

    private func producer(of caller: TransactionalProducer.Caller) throws(StreamError) -> TransactionalProducer {
        guard let producer = producers[caller.id] else { throw .unknownProducer }
        try producer.check(caller.producer, in: context.history)
        return producer
    }

    /// Stores a producer, with the consequences if it has begun or ended a transaction.
    private func save(_ producer: TransactionalProducer, as id: String) throws {
        let former = producers[id]?.open
        if former == nil, let begun = producer.open {
            if let last = producer.lastMarker, let decision = decisions[last.transaction] { throw decision }
            guard openTransactions.count + decisions.count < LogLimits.transactionsMax else {
                throw StreamError.limitReached("open transactions", limit: LogLimits.transactionsMax)
            }
            openTransactions[begun.number] = id
        } else if let ended = former, producer.open == nil, let marker = producer.lastMarker {
            openTransactions[ended.number] = nil
            decisions[ended.number] = Decision(
                marker: marker, partitions: ended.partitions, groups: marker.isCommit ? ended.groups : [])
            for entry in ended.positions where marker.isCommit && hasTopic(entry) {
                if let stored = positions[entry.key]?.stamp, let own = entry.position.stamp, stored > own { continue }
                set(entry.position, for: entry.key)
            }
        }
        producers[id] = producer.isTemporary && producer.open == nil ? nil : producer
    }

    /// Returns the producer of an ID; nil if there is none, or if a restore has outdated it.
    @Query distributed func transactionalProducer(_ id: String) -> TransactionalProducer? {
        producers[id]?.history == context.history ? producers[id] : nil
    }

    @Query distributed func listTransactionalIDs() -> [TransactionListing] {
        producers.map {
            TransactionListing(
                id: $0.key, producer: $0.value.producer.id, stateName: $0.value.stateName,
                start: $0.value.openTransaction?.start)
        }
    }

    @Query distributed func decision(_ transaction: Int) -> Decision? { decisions[transaction] }

    // MARK: - Supervision

    @Query distributed func overview(at time: Int) -> Overview {
        var overview = Overview(decisions: decisions.map(\.key))
        for (name, _) in liveGroups {
            guard let group = groups[name] else { continue }
            overview.members += group.overdueMembers(at: .max).map {
                Overview.Member(
                    group: name, id: $0.id, sessionTimeout: $0.sessionTimeout,
                    rebalanceTimeout: group.isRebalanceOverdue(at: time) ? $0.rebalanceTimeout : nil)
            }
            overview.members += group.incremental.members.map {
                Overview.Member(
                    group: name, id: $0.id, sessionTimeout: IncrementalGroup.sessionTimeout,
                    rebalanceTimeout: $0.isRevocationOverdue(at: time) ? $0.rebalanceTimeout : nil)
            }
        }
        overview.transactions = openTransactions.map {
            Overview.OpenTransaction(number: $0.key, timeout: transactionalProducer($0.value)?.timeout ?? 0)
        }
        return overview
    }

    /// Returns the names of the groups and of the transactional IDs that have not been used for a week.
    @Query distributed func idleNames(at time: Int) -> [String] {
        groups.map(\.key).filter { isIdle(group: $0, at: time) }
            + producers.map(\.key).filter { isIdle(producer: $0, at: time) }
    }

    distributed func removeIfIdle(_ name: String) throws {
        if isIdle(group: name, at: now) { try deleteGroup(name) }
        if isIdle(producer: name, at: now) { producers[name] = nil }
    }

    private func isIdle(group name: String, at time: Int) -> Bool {
        guard let group = groups[name], group.isKept != true, let lastUse = group.lastUse else { return false }
        return group.memberCount == 0 && lastUse + LogLimits.usePrecision + LogLimits.idleTimeMax < time
    }

    private func isIdle(producer id: String, at time: Int) -> Bool {
        guard let producer = producers[id] else { return false }
        return producer.open == nil && producer.lastUse / 1000 + LogLimits.idleTimeMax < time
    }

    // MARK: - Actors as consumers

    /// Adds an actor that begins at some offsets. An actor of that name keeps its offsets, and gets the new callback.
    distributed func addActor(
        _ key: ActorConsumer.Key, to topic: String, _ callback: Callback<StreamDelivery>, offsets: [Int: Int],
        givenOffsets: [Int: Int]? = nil
    ) throws {
        guard topics[topic]?.number == key.stream else { throw StreamError.noSuchStream(topic) }
        guard actors.count < LogLimits.actorsMax || actors[key] != nil else {
            throw StreamError.limitReached("actors as consumers", limit: LogLimits.actorsMax)
        }
        let new = ActorConsumer(
            topic: topic, callback: callback, offsets: offsets, stamp: nextStamp(), givenOffsets: givenOffsets)
        actors[key, default: new].callback = callback
    }

    distributed func removeActor(_ key: ActorConsumer.Key) {
        actors[key] = nil
        for (call, owner) in lastCalls where owner == key { lastCalls[call] = nil }
    }

    @Query distributed func actorKeys() -> [ActorConsumer.Key] { actors.map(\.key) }

    @Query distributed func actor(_ key: ActorConsumer.Key) -> ActorConsumer? { actors[key] }

    /// Puts an actor's next records into the outbox, which runs each call once. Returns the actor's new stamp.
    distributed func deliver(
        _ deliveries: [StreamDelivery], to key: ActorConsumer.Key, after stamp: Int, upTo offsets: [Int: Int]
    ) throws -> Int {
        guard var consumer = actors[key], consumer.stamp == stamp, consumer.inFlight == 0 else { throw Retry.later }
        if let last = deliveries.map({ call(consumer.callback, with: $0) }).last { lastCalls[last] = key }
        consumer.inFlight = deliveries.count
        consumer.offsets = offsets
        consumer.stamp = nextStamp()
        actors[key] = consumer
        return consumer.stamp
    }

    func effectSucceeded(_ result: EffectResult) { finishCall(result.id) }

    func effectFailed(_ failure: EffectFailure) { finishCall(failure.id) }

    private func finishCall(_ id: EffectID) {
        if let key = lastCalls.removeValue(forKey: id) { actors[key]?.inFlight = 0 }
    }

    // MARK: - Monitoring

    func gauges() -> [NodeStatus.GaugeTable] {
        StreamGauges(
            topics: topics, groups: groups, positions: positions, actors: actors,
            transactions: openTransactions.map(\.key) + decisions.map(\.key), observations: observations
        ).tables()
    }

    #if DEBUG
        /// Returns a sentence for each broken invariant. The query goes through the whole state, so a release build does not offer it.
        @Query distributed func checkInvariants() -> [String] {
            var violations = groups.flatMap { $0.value.checkInvariants() }
            let counts = Dictionary(grouping: positions, by: \.key.group).mapValues(\.count)
            for name in groups.map(\.key) + positions.map(\.key.group)
            where groups[name]?.positionCount != counts[name, default: 0] {
                violations.append("The positions of \"\(name)\" are miscounted.")
            }
            if liveGroups.map(\.key) != groups.filter({ $0.value.memberCount > 0 }).map(\.key) {
                violations.append("A group is not supervised.")
            }
            if openTransactions.map(\.key) != producers.compactMap(\.value.open?.number).sorted() {
                violations.append("A transaction is not supervised.")
            }
            if partitionCount != topics.reduce(0, { $0 + $1.value.homes.count }) {
                violations.append("The partitions are miscounted.")
            }
            return violations
        }
    #endif
}

extension ReplicatedSortedMap where Key == String {
    /// Throws if a key equals a name only under Unicode normalization. Swift takes the two for one name, and Kafka's clients do not.
    fileprivate func checkSpelling(of name: String) throws(StreamError) {
        guard let key = self[name...].first?.key, key == name, !key.utf8.elementsEqual(name.utf8) else { return }
        throw .ambiguousName(name)
    }
}
