import Lockstep
import LockstepCollections

/// The replicated state of a set of streams: their records, producers and consumers. Times are in milliseconds since 1970.
///
/// Every replica runs the same updates, so a method must not trap on any input.
@Replicated
package distributed actor StreamLog: ClientAware, ResultAware, GaugeReporting {
    @Wire
    package enum Change: Codable, Sendable {
        /// A small batch travels with its change, so that a reader at the end of a partition needs no query.
        case appended(PartitionName, stream: Int, end: Int, batch: [UInt8]?)
        case deleted(stream: String)
        /// A consumer group has begun a rebalance, or has lost a member.
        case rebalancing(group: String)
    }

    private static let (streamsMax, partitionsMax, allPartitionsMax) = (10_000, 1024, 100_000)
    private static let (groupsMax, positionsMax, actorsMax, producersMax) = (100_000, 1_000_000, 1000, 100_000)
    /// The most entries that one update removes. A timer removes the rest.
    private static let removalsMax = 2000

    private var streams = ReplicatedSortedMap<String, StreamDescription>()
    private var partitions = ReplicatedMap<PartitionID, Partition>()
    private var batches = ReplicatedSortedMap<BatchKey, StoredBatch>()
    private var producers = ReplicatedMap<ProducerKey, Producer>()
    private var groups = ReplicatedSortedMap<String, ConsumerGroup>()
    private var positions = ReplicatedSortedMap<PositionKey, Position>()
    private var actors = ReplicatedSortedMap<ActorConsumer.Key, ActorConsumer>()
    /// The last call of each actor that has calls on their way.
    private var lastCalls = ReplicatedMap<EffectID, ActorConsumer.Key>()
    /// The clients that read each stream. Only they receive its changes.
    private var followers = ReplicatedSortedMap<Int, [SessionKey]>()
    private var lastStream = 0
    private var lastProducer = 0
    /// The log may have forgotten batches of the producers up to this number.
    private var lastForgottenProducer = 0
    /// The last producer at the last deletion. A later stream may have the name of a stream in which these producers have written.
    private var lastProducerAtDeletion = 0

    /// The history in which a producer was last heard, and the time at which the first producer was heard in it.
    private var producerHistory: HistoryID?
    private var producerHistoryBegan = 0

    private var now: Int { context.now.milliseconds }

    // MARK: - Streams

    /// Creates a stream. With `isTrial` it only throws the errors of that.
    package distributed func create(_ name: String, partitionCount: Int, _ retention: Retention, isTrial: Bool) throws
        -> StreamDescription
    {
        guard streams[name] == nil else { throw StreamError.streamExists(name) }
        guard StreamDescription.isValid(name) else { throw StreamError.invalidName(name) }
        guard (1...Self.partitionsMax).contains(partitionCount) else {
            throw StreamError.invalidPartitionCount(partitionCount)
        }
        guard streams.count < Self.streamsMax else { throw StreamError.limitReached("streams", limit: Self.streamsMax) }
        guard partitions.count + partitionCount <= Self.allPartitionsMax else {
            throw StreamError.limitReached("partitions", limit: Self.allPartitionsMax)
        }
        try retention.check()
        let stream = StreamDescription(
            name: name, partitionCount: partitionCount, retention: retention, number: lastStream + 1,
            lastEarlierProducer: lastProducerAtDeletion)
        guard !isTrial else { return stream }
        streams[name] = stream
        lastStream = stream.number
        for id in stream.partitions { partitions[id] = Partition() }
        return stream
    }

    package distributed func setRetention(of name: String, to retention: Retention) throws {
        try retention.check()
        streams[try stream(name).name]?.retention = retention
        try trim(name, at: now)
    }

    package distributed func delete(_ name: String) throws {
        let stream = try stream(name)
        try after(.zero).discard(stream.number)
        if let timer = stream.alarm.timer { cancel(timer) }
        publish(.deleted(stream: name), to: Set(followers.removeValue(forKey: stream.number) ?? []))
        for id in stream.partitions { partitions[id] = nil }
        for key in actorKeys(of: stream.number) { actors[key] = nil }
        streams[name] = nil
        lastProducerAtDeletion = lastProducer
        // The members would go on at their offsets in a later stream of this name.
        for group in groups.filter({ $0.value.subscribes(to: name) }).map(\.key) {
            try change(group) { $0.removeMembers(at: now) }
        }
    }

    /// Removes some batches and positions of a deleted stream.
    distributed func discard(_ number: Int) throws {
        let first = PartitionID(stream: number, index: 0)
        let end = PartitionID(stream: number &+ 1, index: 0)
        guard first < end, partitions[first] == nil else { return }
        let batchKeys = batches[BatchKey(first, end: 0)..<BatchKey(end, end: 0)].prefix(Self.removalsMax).map(\.key)
        let positionKeys = positions[PositionKey(first, "")..<PositionKey(end, "")].prefix(Self.removalsMax).map(\.key)
        for key in batchKeys { batches[key] = nil }
        for key in positionKeys {
            positions[key] = nil
            // The group exists, and the limits on groups and streams leave room for its timer, so the change cannot fail.
            try? change(key.group) { $0.positionCount -= 1 }
        }
        if max(batchKeys.count, positionKeys.count) == Self.removalsMax { try after(.zero).discard(number) }
    }

    /// Returns those of some streams that exist, or all streams.
    @Query package distributed func describe(_ names: [String]?) -> [StreamDescription] {
        names?.compactMap { streams[$0] } ?? streams.map(\.value)
    }

    private func stream(_ name: String) throws(StreamError) -> StreamDescription {
        guard let stream = streams[name] else { throw .noSuchStream(name) }
        return stream
    }

    /// Runs `body` for a partition, and adds the partition's offsets or the error to the result.
    private func result(for name: PartitionName, _ body: (PartitionID, Partition, inout PartitionResult) throws -> Void)
        -> PartitionResult
    {
        var result = PartitionResult()
        do {
            let id = PartitionID(stream: try stream(name.stream).number, index: name.index)
            guard let partition = partitions[id] else {
                throw StreamError.noSuchPartition(name.index, stream: name.stream)
            }
            result.stream = id.stream
            result.start = partition.start
            result.end = partition.end
            try body(id, partition, &result)
        } catch {
            result.error = error as? StreamError ?? .limitReached("timers", limit: 1_000_000)
        }
        return result
    }

    // MARK: - Writing

    /// Returns a number for an idempotent producer. It is a time, so that it does not repeat after a restore.
    package distributed func newProducer() -> Int {
        noteHistory()
        lastProducer = max(lastProducer + 1, Int(context.now.nanoseconds / 1000))
        return lastProducer
    }

    /// After a restore, every earlier producer may have written batches that the log has lost.
    private func noteHistory() {
        guard lastProducer == 0 || producerHistory != context.history else { return }
        lastProducer = max(lastProducer, Int(context.now.nanoseconds / 1000))
        producerHistoryBegan = now
        lastForgottenProducer = lastProducer
        producerHistory = context.history
    }

    package distributed func append(_ appends: [Append]) -> [PartitionResult] {
        appends.map { append in
            result(for: append.partition) { id, partition, result in
                guard append.stream ?? id.stream == id.stream else {
                    throw StreamError.noSuchStream(append.partition.stream)
                }
                let batch = try RecordBatch(append.batch)
                let earlier = try noteProducer(of: batch, append, in: id, at: partition.end)
                result.offset = earlier ?? partition.end
                if earlier == nil { store(append, batch, in: id, partition) }
            }
        }
    }

    /// Returns the offset of a batch that its producer has sent before.
    private func noteProducer(of batch: RecordBatch, _ append: Append, in id: PartitionID, at offset: Int) throws
        -> Int?
    {
        let write = append.id
        guard let sequence = write?.sequence ?? batch.producer?.sequence else { return nil }
        noteHistory()
        let key = ProducerKey(partition: id, number: batch.producer?.id, name: write?.producer)
        let written = Producer.Written(sequence: sequence, count: batch.count, offset: offset)
        let lastUnknown = max(lastForgottenProducer, streams[append.partition.stream]?.lastEarlierProducer ?? 0)
        var producer = producers[key] ?? Producer()
        let earlier =
            if let (number, epoch, _) = batch.producer, write == nil {
                try producer.note(
                    written, epoch: epoch, mayBeForgotten: number <= lastUnknown || number > lastProducer,
                    historyBegan: producerHistoryBegan, at: now)
            } else {
                try producer.note(written, at: now)
            }
        producers[key] = producer
        if producers.count > Self.producersMax { forgetIdleProducer() }
        return earlier
    }

    /// Forgets the producer that has been idle longest, among some that follow each other in the order of their hashes.
    private func forgetIdleProducer() {
        let start = Int(context.random.next() % UInt64(producers.count - 32))
        let sample = (start..<start + 32).map { producers[ReplicatedIndex(rank: $0)] }
        guard let idle = sample.min(by: { $0.value.lastActive < $1.value.lastActive })?.key else { return }
        producers[idle] = nil
        lastForgottenProducer = max(lastForgottenProducer, min(idle.number ?? 0, lastProducer))
    }

    private func store(_ append: Append, _ batch: RecordBatch, in id: PartitionID, _ before: Partition) {
        guard let stream = streams[append.partition.stream] else { return }
        var partition = before
        var bytes = append.batch
        bytes.overwrite(0..<8, with: partition.end)
        partition.end += batch.count
        partition.byteCount += bytes.count
        partition.latestTime = max(partition.latestTime, batch.latestTime)
        batches[BatchKey(id, end: partition.end)] = StoredBatch(
            bytes: bytes, arrival: now, latestTime: partition.latestTime)
        partitions[id] = partition
        publish(
            .appended(
                append.partition, stream: id.stream, end: partition.end, batch: bytes.count <= 16 << 10 ? bytes : nil),
            to: Set(followers[id.stream] ?? []))
        for key in actorKeys(of: id.stream) { feed(key) }
        var budget = Self.removalsMax
        let isTooLarge =
            partition.end - partition.start > stream.retention.inEffect.records ?? .max
            || partition.byteCount > stream.retention.inEffect.bytes ?? .max
        guard isTooLarge || before.byteCount == 0 else { return }
        // Without a timer the batch is stored all the same, and the next batch tries again.
        try? setAlarm(of: stream.name, by: trim(id, to: stream.retention.inEffect, budget: &budget))
    }

    // MARK: - Retention

    /// Removes the records before some offsets. The offset −1 means all records.
    package distributed func removeRecords(before limits: [Position]) -> [PartitionResult] {
        limits.map { limit in
            result(for: limit.partition) { id, partition, result in
                guard (-1...partition.end).contains(limit.offset) else {
                    throw StreamError.offsetOutOfRange(limit.offset)
                }
                try setAlarm(of: limit.partition.stream, by: now)
                result.start = max(partition.start, limit.offset < 0 ? partition.end : limit.offset)
                partitions[id]?.start = result.start
            }
        }
    }

    /// Applies the retention to all partitions of a stream. `time` is that for which the timer was set.
    distributed func trim(_ name: String, at time: Int) throws {
        guard let stream = streams[name] else { return }
        if stream.alarm.time == time { streams[name]?.alarm = Alarm() }
        var budget = Self.removalsMax
        try setAlarm(
            of: name,
            by: stream.partitions.compactMap { trim($0, to: stream.retention.inEffect, budget: &budget) }.min())
    }

    /// Removes the first batches of a partition, and returns the time at which the partition needs that again.
    private func trim(_ id: PartitionID, to retention: Retention, budget: inout Int) -> Int? {
        guard var partition = partitions[id], partition.byteCount > 0 else { return nil }
        defer { partitions[id] = partition }
        partition.start = max(partition.start, partition.end - (retention.records ?? partition.end))
        while let (key, batch) = batches(of: id, from: 0).first {
            let expiry = retention.age.map { batch.arrival + $0.wholeMilliseconds }
            let isBeyondSize = partition.byteCount > retention.bytes ?? .max && key.end < partition.end
            // Batches expire together, at most once a second.
            guard key.end <= partition.start || isBeyondSize || expiry ?? .max <= now else {
                return expiry.map { max($0, now + 1000) }
            }
            guard budget > 0 else { return now }
            batches[key] = nil
            budget = budget - 1
            (partition.start, partition.byteCount) = (
                max(partition.start, key.end), partition.byteCount - batch.bytes.count
            )
        }
        return nil
    }

    private func setAlarm(of name: String, by time: Int?) throws {
        guard let time, let alarm = streams[name]?.alarm, time < alarm.time else { return }
        let timer = try after(.milliseconds(time - now)).trim(name, at: time)
        streams[name]?.alarm = Alarm(timer: timer, time: time)
        if let former = alarm.timer { cancel(former) }
    }

    // MARK: - Reading

    /// Returns the batches of a partition that end after an offset.
    private func batches(of id: PartitionID, from offset: Int) -> Slice<ReplicatedSortedMap<BatchKey, StoredBatch>> {
        batches[batches.index(above: BatchKey(id, end: offset))..<batches.index(above: BatchKey(id, end: .max))]
    }

    /// Returns whole batches, of at most `bytesMax` together. The first batch of a partition may begin before its offset.
    @Query package distributed func fetch(_ fetches: [Fetch], bytesMax: Int) -> [PartitionResult] {
        var total = 0
        return fetches.map { fetch in
            result(for: fetch.partition) { id, partition, result in
                guard (partition.start...partition.end).contains(fetch.offset) else {
                    throw StreamError.offsetOutOfRange(fetch.offset)
                }
                guard fetch.offset < partition.end else { return }
                for (_, batch) in batches(of: id, from: fetch.offset).prefix(4096) {
                    let count = batch.bytes.count
                    guard
                        total == 0
                            || total + count <= min(bytesMax, RecordBatch.bytesMax)
                                && result.bytes.count + count <= fetch.bytesMax
                    else { break }
                    result.bytes += batch.bytes
                    total += count
                }
            }
        }
    }

    /// Returns the offsets of partitions, and for each time that is not negative the first record that is not earlier.
    @Query package distributed func search(_ names: [PartitionName], times: [Int]) -> [PartitionResult] {
        // The records and batches that the call may still look at. After that, an early answer misses no record.
        var budget = 500_000
        return zip(names, times).map { name, time in
            result(for: name) { id, partition, result in
                guard time >= 0, partition.start < partition.end else { return }
                var candidates = batches(of: id, from: partition.start)
                let end = candidates.endIndex
                while let middle = candidates.dropFirst(candidates.count / 2).indices.first {
                    candidates =
                        batches[middle].value.latestTime < time
                        ? candidates[middle...].dropFirst() : candidates[..<middle]
                }
                // The record that has raised the latest time may be removed, so the first candidate may be too early.
                for (_, stored) in batches[candidates.startIndex..<end] {
                    let batch = try RecordBatch(stored.bytes)
                    budget -= batch.latestTime < time ? 10 : batch.count
                    guard
                        let found = batch.first(
                            from: partition.start, notBefore: budget < 0 ? .min : time, isExact: budget >= 0)
                    else { continue }
                    return (result.offset, result.time) = found
                }
            }
        }
    }

    /// Lets the calling client receive the changes of a stream, until its session ends.
    distributed func follow(_ name: String) throws {
        let number = try stream(name).number
        if let client = context.client, followers[number]?.contains(client) != true {
            followers[number, default: []].append(client)
        }
    }

    package func sessionEnded(_ session: SessionKey) {
        for (number, clients) in followers where clients.contains(session) {
            followers[number] = clients.count == 1 ? nil : clients.filter { $0 != session }
        }
    }

    // MARK: - Consumer groups

    /// Changes a group, tells its readers of a rebalance, and sets its timer.
    private func change<Result>(_ name: String, _ body: (inout ConsumerGroup) throws -> Result) throws -> Result {
        guard !name.isEmpty, name.utf8.count <= 1000 else { throw StreamError.invalidGroupName }
        guard groups.count < Self.groupsMax || groups[name] != nil else {
            throw StreamError.limitReached("consumer groups", limit: Self.groupsMax)
        }
        var group = groups[name] ?? ConsumerGroup()
        let before = (phase: group.phase, count: group.members.count)
        group.enter(context.history, at: now)
        let result = try body(&group)
        if let time = group.nextDeadline, time < group.alarm.time {
            let timer = try after(.milliseconds(max(0, time - now))).expireMembers(of: name)
            if let former = exchange(&group.alarm, with: Alarm(timer: timer, time: time)).timer { cancel(former) }
        }
        if group.phase == .joining && before.phase != .joining || group.members.count < before.count {
            publish(.rebalancing(group: name), to: Set(followers.flatMap(\.value)))
        }
        if group.phase == .empty, let timer = exchange(&group.alarm, with: Alarm()).timer { cancel(timer) }
        groups[name] = group.phase == .empty && group.positionCount <= 0 ? nil : group
        return result
    }

    /// Returns the ID with which a new member joins. A member that repeats its first request then leaves no second member behind.
    package distributed func newMember(for client: String) -> String {
        ConsumerGroup.newID(for: client, "\(context.uniqueID())", at: now)
    }

    package distributed func join(_ group: String, as member: ConsumerGroup.Member) throws -> ConsumerGroup.Membership {
        ConsumerGroup.Membership(
            group: group, member: member.id, generation: try change(group) { try $0.join(member, at: now) })
    }

    @Query distributed func answer(to joined: ConsumerGroup.Membership) throws -> ConsumerGroup? {
        try (groups[joined.group] ?? ConsumerGroup()).answer(to: joined)
    }

    distributed func sync(_ membership: ConsumerGroup.Membership, _ assignments: [String: [UInt8]]) throws {
        try change(membership.group) { try $0.sync(membership, assignments, at: now) }
    }

    @Query distributed func assignment(of membership: ConsumerGroup.Membership) throws -> [UInt8]? {
        try (groups[membership.group] ?? ConsumerGroup()).assignment(of: membership)
    }

    /// Keeps a member in its group. Throws ``StreamError/rebalancing`` if the member has to join again.
    package distributed func heartbeat(_ membership: ConsumerGroup.Membership) throws {
        _ = try change(membership.group) { try $0.hear(membership, at: now) }
        if groups[membership.group]?.phase == .joining { throw StreamError.rebalancing }
    }

    package distributed func leave(_ group: String, member: String) throws {
        try change(group) { try $0.leave(member, at: now) }
    }

    distributed func expireMembers(of name: String) throws {
        guard groups[name] != nil else { return }
        try change(name) { group in
            // A timer is that late only if the log could take no update, and so no heartbeat.
            if now - 2000 > exchange(&group.alarm, with: Alarm()).time {
                group.forgive(at: now)
            } else {
                group.expire(at: now)
            }
        }
    }

    /// Sets positions. With the number of a stream, it refuses a later stream of the same name.
    package distributed func commit(_ committed: [Position], as membership: ConsumerGroup.Membership, stream: Int?)
        throws
        -> [PartitionResult]
    {
        try change(membership.group) { group in
            try group.allowCommit(by: membership, at: now)
            return committed.map { position in
                result(for: position.partition) { id, _, _ in
                    let key = PositionKey(id, membership.group)
                    guard stream ?? id.stream == id.stream else {
                        throw StreamError.noSuchStream(position.partition.stream)
                    }
                    guard position.note.utf8.count <= 4096 else { throw StreamError.noteTooLong }
                    guard positions.count < Self.positionsMax || positions[key] != nil else {
                        throw StreamError.limitReached("positions of consumer groups", limit: Self.positionsMax)
                    }
                    if exchange(&positions[key], with: position) == nil { group.positionCount += 1 }
                }
            }
        }
    }

    private func positions(of group: String, in stream: Int) -> Slice<ReplicatedSortedMap<PositionKey, Position>> {
        positions[
            PositionKey(
                PartitionID(stream: stream, index: 0), group)..<PositionKey(
                    PartitionID(stream: stream, index: .max), group)]
    }

    private func positions(of group: String) -> [(key: PositionKey, value: Position)] {
        streams.flatMap { positions(of: group, in: $0.value.number) }
    }

    /// Returns the positions that a group has in some streams, or in all streams.
    @Query package distributed func committed(by group: String, in names: [String]?) -> [Position] {
        (names?.compactMap { streams[$0] }.flatMap { positions(of: group, in: $0.number) } ?? positions(of: group)).map(
            \.value)
    }

    @Query package distributed func group(_ name: String) -> ConsumerGroup? { groups[name] }

    /// Returns the kind of each group's members, by the group's name.
    @Query package distributed func groupKinds() -> [String: String] {
        Dictionary(groups.map { ($0.key, $0.value.kind) }) { $1 }
    }

    package distributed func deleteGroup(_ name: String) throws {
        guard let group = groups[name] else { throw StreamError.noSuchGroup(name) }
        guard group.phase == .empty else { throw StreamError.groupInUse(name) }
        for (key, _) in positions(of: name) { positions[key] = nil }
        groups[name] = nil
    }

    // MARK: - Actors as consumers

    /// Adds an actor that begins at some offsets. An actor of that name keeps its offsets, and gets the new callback.
    distributed func addActor(
        _ name: String, to streamName: String, _ callback: Callback<StreamDelivery>, offsets: [Int]
    ) throws {
        let stream = try stream(streamName)
        let key = ActorConsumer.Key(stream: stream.number, name: name)
        guard offsets.count == stream.partitionCount else { throw StreamError.invalidPartitionCount(offsets.count) }
        guard actors.count < Self.actorsMax || actors[key] != nil else {
            throw StreamError.limitReached("actors as consumers", limit: Self.actorsMax)
        }
        let new = ActorConsumer(callback: callback, offsets: offsets.map { max(0, $0) }, places: offsets.map { _ in 0 })
        actors[key, default: new].callback = callback
        feed(key)
    }

    distributed func removeActor(_ name: String, from streamName: String) throws {
        let key = ActorConsumer.Key(stream: try stream(streamName).number, name: name)
        actors[key] = nil
        for (call, owner) in lastCalls where owner == key { lastCalls[call] = nil }
    }

    private func actorKeys(of stream: Int) -> [ActorConsumer.Key] {
        actors.isEmpty
            ? []
            : actors[ActorConsumer.Key(stream: stream, name: "")..<ActorConsumer.Key(stream: stream + 1, name: "")].map(
                \.key)
    }

    /// Puts the next records into the outbox, which runs each call once, unless earlier records are still there.
    private func feed(_ key: ActorConsumer.Key) {
        guard var consumer = actors[key], consumer.inFlight == 0 else { return }
        // All actors together stay below the number of calls at which an outbox slows its group down.
        let limit = min(256, 8000 / actors.count)
        var byteCount = 0
        var lastCall = nil as EffectID?
        feeding: for _ in consumer.offsets.indices where consumer.inFlight < limit && byteCount < 1 << 20 {
            let id = PartitionID(stream: key.stream, index: consumer.turn)
            consumer.turn = (consumer.turn + 1) % consumer.offsets.count
            while consumer.inFlight < limit, byteCount < 1 << 20,
                case let next = deliveries(
                    of: id, from: consumer.offsets[id.index], at: &consumer.places[id.index],
                    limit: limit - consumer.inFlight),
                !next.isEmpty
            {
                for delivery in next {
                    // If the outbox is full, the offset stays, and the next answer or append sends the record.
                    guard let made = try? call(consumer.callback, with: delivery) else {
                        consumer.places[id.index] = 0
                        break feeding
                    }
                    consumer.inFlight = consumer.inFlight + 1
                    consumer.offsets[id.index] = delivery.offsets.upperBound
                    byteCount = byteCount + delivery.byteCount
                    lastCall = made
                }
            }
        }
        if let lastCall {
            actors[key] = consumer
            lastCalls[lastCall] = key
        }
    }

    /// Returns the records of one batch from an offset on, or the gap at that offset.
    private func deliveries(of id: PartitionID, from offset: Int, at place: inout Int, limit: Int) -> [StreamDelivery] {
        guard let partition = partitions[id], offset < partition.end else { return [] }
        guard offset >= partition.start else {
            place = 0
            return [StreamDelivery(.gap(Gap(partition: id.index, offsets: offset..<partition.start, reason: .removed)))]
        }
        // The header was parsed before the batch was stored, so parsing it again cannot fail.
        return batches(of: id, from: offset).first.flatMap { try? RecordBatch($0.value.bytes) }?.deliveries(
            from: offset, at: &place, limit: limit, of: id.index) ?? []
    }

    package func effectSucceeded(_ result: EffectResult) { finishCall(result.id) }

    package func effectFailed(_ failure: EffectFailure) { finishCall(failure.id) }

    private func finishCall(_ id: EffectID) {
        guard let key = lastCalls.removeValue(forKey: id) else { return }
        actors[key]?.inFlight = 0
        feed(key)
    }

    // MARK: - Monitoring

    package func gauges() -> [GaugeTable] {
        var streamTable = GaugeTable.streams
        var groupTable = GaugeTable.consumerGroups
        var budget = 20_000
        for (name, stream) in streams.prefix(GaugeTable.rowsMax) where budget > 0 {
            let own = stream.partitions.compactMap { partitions[$0] }
            let sum = { (value: (Partition) -> Int) in own.reduce(0.0) { $0 + Double(value($1)) } }
            streamTable.add(
                [name], values: [Double(own.count), sum { $0.end - $0.start }, sum(\.byteCount), sum(\.end)])
            budget -= own.count
            var next = positions[PositionKey(PartitionID(stream: stream.number, index: 0), "")...].first?.key
            while let key = next, key.stream == stream.number, budget > 0 {
                let committed = positions(of: key.group, in: stream.number)
                var offsets = own.map(\.start)
                for (key, position) in committed { offsets[key.partition] = position.offset }
                groupTable.add(
                    [key.group, name],
                    values: [Double(groups[key.group]?.members.count ?? 0), Self.lag(at: offsets, in: own)])
                next = positions[committed.endIndex...].first?.key
                budget = budget - own.count
            }
            for key in actorKeys(of: stream.number) {
                guard let consumer = actors[key] else { continue }
                groupTable.add(
                    ["actor \(key.name)", name],
                    values: [1, Self.lag(at: consumer.offsets, in: own) + Double(consumer.inFlight)])
            }
        }
        return [streamTable, groupTable]
    }

    /// Returns the number of kept records from some offsets on.
    private static func lag(at offsets: [Int], in partitions: [Partition]) -> Double {
        zip(offsets, partitions).reduce(0) { $0 + Double($1.1.end - min(max($1.0, $1.1.start), $1.1.end)) }
    }
}

extension GaugeTable {
    fileprivate static let streams = GaugeTable(
        "Streams", labels: ["stream"],
        columns: [
            Column("lockstep_stream_partitions", heading: "Partitions", help: "The partitions of a stream."),
            Column("lockstep_stream_records", heading: "Records", help: "The records that a stream keeps."),
            Column("lockstep_stream_bytes", heading: "Size", help: "The size of the batches that a stream keeps."),
            Column(
                "lockstep_stream_appended_records_total", heading: "Appended",
                help: "The records that were ever appended to a stream."),
        ])

    fileprivate static let consumerGroups = GaugeTable(
        "Consumer groups", labels: ["consumer", "stream"],
        columns: [
            Column("lockstep_consumer_members", heading: "Members", help: "The members of a consumer group."),
            Column(
                "lockstep_consumer_lag_records", heading: "Lag",
                help: "The kept records after the committed positions of a consumer group."),
        ])
}

extension StreamLog.Handle {
    /// Joins a group, and returns the group as the member sees it when the rebalance has begun a generation.
    package func joinAndWait(_ group: String, as member: ConsumerGroup.Member) async throws -> ConsumerGroup {
        while true {
            let joined = try await join(group, as: member)
            do {
                return try await Self.poll { try await answer(to: joined) }
            } catch StreamError.rebalancing {
                // The next rebalance has begun before this member has seen the generation. Some clients fail at this error.
            }
        }
    }

    /// Returns a member's assignment, as soon as the leader has brought the assignments of all members.
    package func syncAndWait(_ membership: ConsumerGroup.Membership, _ assignments: [String: [UInt8]]) async throws
        -> [UInt8]
    {
        try await sync(membership, assignments)
        return try await Self.poll { try await assignment(of: membership) }
    }

    /// Repeats a query until it has a result. The timers of the group end each phase of a rebalance.
    private static func poll<Value>(_ query: () async throws -> Value?) async throws -> Value {
        var pause = Duration.milliseconds(2)
        while true {
            if let value = try await query() { return value }
            try await Task.sleep(for: pause)
            pause = min(pause * 2, .milliseconds(100))
        }
    }
}
