import FoundationEssentials
import Lockstep
import LockstepCollections
import LockstepStorage

/// The one group in which version 0.1.0 has kept a set of streams. It remains only to replay the log of such a data directory, so its
/// updates must not change. ``Conversion`` then takes its state, and deletes the group.
@Replicated(level: 2)
distributed actor StreamLog: ClientAware, ResultAware {
    /// The milliseconds after which a timer counts as held up by an outage.
    private static let timerDelayMax = 2000

    /// The streams by their names.
    private var streams = ReplicatedSortedMap<String, FormerStream>()
    /// The partitions. The batches of a deleted stream stay until ``discard(_:)`` removes them.
    private var logs = FormerPartitions()
    /// The consumer groups that have members or positions, by their names.
    private var groups = ReplicatedSortedMap<String, ConsumerGroup>()
    /// The committed positions of all groups. The positions in a deleted stream stay until ``discard(_:)`` removes them.
    private var positions = ReplicatedSortedMap<PositionKey, Position>()
    private var actors = ReplicatedSortedMap<ActorConsumer.Key, FormerActor>()
    /// The last call of each actor that has calls in the outbox.
    private var lastCalls = ReplicatedMap<EffectID, ActorConsumer.Key>()
    /// True once the conversion has begun. The actors then get no further records, and the retention pauses.
    private var isFrozen = false
    /// The number of the stream that was created last.
    private var lastStream = 0
    /// The greatest number that a Kafka producer may have been given.
    private var lastProducer = 0
    /// The log may have forgotten batches of the producers up to this number.
    private var lastForgottenProducer = 0
    /// The last producer at the last deletion. A later stream may have the name of a stream in which these producers have written.
    private var lastProducerAtDeletion = 0

    /// The history in which the last call of a producer has run. A restore begins a new history.
    private var producerHistory: HistoryID?
    /// The time of the first call of a producer in ``producerHistory``.
    private var producerHistoryBegan = 0

    private var now: Int { context.now.milliseconds }

    private var nowInMicroseconds: Int { Int(context.now.nanoseconds / 1000) }

    /// Level 1 has also listed its readers.
    @Migration(to: 2)
    private static func dropFollowers(_ state: inout SavedState) throws {}

    // MARK: - Streams

    /// Creates a stream, and returns its description. With `isTrial` the method makes all checks, and creates nothing.
    distributed func create(_ name: String, partitionCount: Int, _ retention: Retention, isTrial: Bool) throws
        -> FormerStream
    {
        guard streams[name] == nil else { throw StreamError.streamExists(name) }
        guard Topic.isValid(name) else { throw StreamError.invalidName(name) }
        guard (1...LogLimits.partitionsPerStreamMax).contains(partitionCount) else {
            throw StreamError.invalidPartitionCount(partitionCount)
        }
        guard streams.count < LogLimits.streamsMax else {
            throw StreamError.limitReached("streams", limit: LogLimits.streamsMax)
        }
        guard logs.partitions.count + partitionCount <= LogLimits.partitionsMax else {
            throw StreamError.limitReached("partitions", limit: LogLimits.partitionsMax)
        }
        try retention.check()
        let stream = FormerStream(
            name: name, partitionCount: partitionCount, retention: retention, number: lastStream + 1,
            lastEarlierProducer: lastProducerAtDeletion)
        guard !isTrial else { return stream }
        streams[name] = stream
        lastStream = stream.number
        for id in stream.partitions { logs.add(id) }
        return stream
    }

    /// Changes the retention of a stream, and applies the new retention to the stored records.
    distributed func setRetention(of name: String, to retention: Retention) throws {
        try retention.check()
        streams[try stream(name).name]?.retention = retention
        try trim(name, at: now)
    }

    /// Deletes a stream at once, and leaves its batches and positions to a timer.
    distributed func delete(_ name: String) throws {
        let stream = try stream(name)
        try checkingLimits { after(.zero).discard(stream.number) }
        if let timer = stream.alarm.timer { cancel(timer) }
        for id in stream.partitions { logs.remove(id) }
        for key in actorKeys(of: stream.number) { actors[key] = nil }
        streams[name] = nil
        lastProducerAtDeletion = lastProducer
        // The members would go on at their offsets in a later stream of this name.
        for group in groups.filter({ $0.value.subscribes(to: name) }).map(\.key) {
            try change(group) { $0.removeMembers(at: now) }
        }
    }

    /// Removes some batches and positions of the deleted stream with a number, and sets a timer for the rest.
    distributed func discard(_ number: Int) throws {
        let first = PartitionID(stream: number, index: 0)
        let end = PartitionID(stream: number &+ 1, index: 0)
        // Any client can call this method, with the number of a living stream or with a number that overflows.
        guard first < end, logs.partitions[first] == nil else { return }
        let batchCount = logs.discardBatches(in: first..<end)
        let positionKeys = positions[PositionKey(first, "")..<PositionKey(end, "")].prefix(LogLimits.removalsMax)
            .map(
                \.key)
        for key in positionKeys {
            positions[key] = nil
            // The group exists, and the limits on groups and streams leave room for its timer, so the change cannot fail.
            try? change(key.group) { $0.positionCount -= 1 }
        }
        let mayHaveMore = max(batchCount, positionKeys.count) == LogLimits.removalsMax
        if mayHaveMore { try checkingLimits { after(.zero).discard(number) } }
    }

    private func stream(_ name: String) throws(StreamError) -> FormerStream {
        guard let stream = streams[name] else { throw .noSuchStream(name) }
        return stream
    }

    /// Runs `body` for a partition, and adds the partition's offsets or the error to the result.
    private func result(for name: PartitionName, _ body: (PartitionID, FormerPartition) throws -> Void)
        -> FormerResult
    {
        var result = FormerResult()
        do {
            let id = PartitionID(stream: try stream(name.stream).number, index: name.index)
            guard let partition = logs.partitions[id] else {
                throw StreamError.noSuchPartition(name.index, stream: name.stream)
            }
            try body(id, partition)
        } catch {
            // The only other error is that of a timer for which the group has no room.
            result.error = error as? StreamError ?? .limitReached("timers", limit: LogLimits.timersMax)
        }
        return result
    }

    // MARK: - Writing

    /// Returns a number for an idempotent producer. It is a time, so that it does not repeat after a restore.
    distributed func newProducer() -> Int {
        noteHistory()
        lastProducer = max(lastProducer + 1, nowInMicroseconds)
        return lastProducer
    }

    /// Notes a restore, after which every earlier producer may have written batches that the log has lost.
    private func noteHistory() {
        let isFirstProducer = lastProducer == 0
        guard isFirstProducer || producerHistory != context.history else { return }
        lastProducer = max(lastProducer, nowInMicroseconds)
        producerHistoryBegan = now
        lastForgottenProducer = lastProducer
        producerHistory = context.history
    }

    /// Stores batches, and returns a result for each. A batch that its producer has sent before gets its first offset again.
    distributed func append(_ appends: [FormerAppend]) -> [FormerResult] {
        appends.map { append in
            result(for: append.partition) { id, partition in
                if let expected = append.stream, expected != id.stream {
                    throw StreamError.noSuchStream(append.partition.stream)
                }
                let batch = try RecordBatch(append.batch)
                if try noteProducer(of: batch, append, in: id, at: partition.end) == nil {
                    store(append, batch, in: id, partition)
                }
            }
        }
    }

    /// Notes a batch in the sequence of its producer. Returns the offset of a repeated batch; nil for a batch that is to be stored.
    private func noteProducer(of batch: RecordBatch, _ append: FormerAppend, in id: PartitionID, at offset: Int) throws
        -> Int?
    {
        guard let sequence = append.id?.sequence ?? batch.producer?.baseSequence else { return nil }
        noteHistory()
        let key = ProducerKey(partition: id, number: batch.producer?.producerID, name: append.id?.producer)
        let written = Producer.Written(sequence: sequence, count: batch.recordCount, offset: offset)
        var producer = logs.producers[key] ?? Producer()
        let storedOffset: Int?
        if append.id == nil, let identity = batch.producer {
            storedOffset = try producer.note(
                written, epoch: identity.producerEpoch,
                mayBeForgotten: mayHaveForgotten(identity.producerID, in: append.partition.stream),
                historyBegan: producerHistoryBegan, at: now)
        } else {
            storedOffset = try producer.note(written, at: now)
        }
        if let forgotten = logs.remember(producer, as: key, random: { context.random.next() })?.number {
            lastForgottenProducer = max(lastForgottenProducer, min(forgotten, lastProducer))
        }
        return storedOffset
    }

    /// Returns true if a Kafka producer may have written batches to a stream of some name, of which the log knows nothing.
    private func mayHaveForgotten(_ producer: Int, in streamName: String) -> Bool {
        let lastBeforeStream = streams[streamName]?.lastEarlierProducer ?? 0
        let isOld = producer <= max(lastForgottenProducer, lastBeforeStream)
        let isFromAnotherLog = producer > lastProducer
        return isOld || isFromAnotherLog
    }

    /// Adds a batch to a partition, and applies the retention.
    private func store(_ append: FormerAppend, _ batch: RecordBatch, in id: PartitionID, _ before: FormerPartition) {
        guard let stream = streams[append.partition.stream] else { return }
        var bytes = append.batch
        bytes.overwrite(RecordBatch.Field.baseOffset, with: before.end)
        let partition = logs.append(bytes, batch, to: id, before, at: now)

        for key in actorKeys(of: id.stream) { feed(key) }

        let retention = stream.retention.inEffect
        let isTooLarge =
            retention.isExceeded(byRecords: partition.end - partition.start)
            || retention.isExceeded(byBytes: partition.byteCount)
        // An empty partition has no timer for the age of its records yet.
        let wasEmpty = before.byteCount == 0
        guard isTooLarge || wasEmpty else { return }
        var budget = LogLimits.removalsMax
        let nextTrim = logs.trim(id, to: retention, at: now, budget: &budget)
        // Without a timer the batch is stored all the same, and the next batch tries again.
        try? setAlarm(of: stream.name, by: nextTrim)
    }

    // MARK: - Retention

    /// Removes the records before some offsets. The offset −1 means all records.
    distributed func removeRecords(before limits: [Position]) -> [FormerResult] {
        limits.map { limit in
            result(for: limit.partition) { id, partition in
                guard (-1...partition.end).contains(limit.offset) else {
                    throw StreamError.offsetOutOfRange(limit.offset)
                }
                try setAlarm(of: limit.partition.stream, by: now)
                let start = max(partition.start, limit.offset < 0 ? partition.end : limit.offset)
                logs.setStart(of: id, to: start)
            }
        }
    }

    /// Applies the retention to all partitions of a stream. The stream's timer calls this with the time for which it was set.
    distributed func trim(_ name: String, at time: Int) throws {
        guard !isFrozen, let stream = streams[name] else { return }
        if stream.alarm.time == time { streams[name]?.alarm = Alarm() }
        var budget = LogLimits.removalsMax
        let nextTrims = stream.partitions.compactMap {
            logs.trim($0, to: stream.retention.inEffect, at: now, budget: &budget)
        }
        try setAlarm(of: name, by: nextTrims.min())
    }

    /// Makes the timer of a stream fire no later than a time. Does nothing for nil.
    private func setAlarm(of name: String, by time: Int?) throws {
        guard let time, let alarm = streams[name]?.alarm, time < alarm.time else { return }
        let timer = try checkingLimits { after(.milliseconds(time - now)).trim(name, at: time) }
        streams[name]?.alarm = Alarm(timer: timer, time: time)
        if let former = alarm.timer { cancel(former) }
    }

    distributed func follow(_ name: String) throws {}

    func sessionEnded(_ session: SessionKey) {}

    // MARK: - Consumer groups

    /// Changes a group, and sets its timer.
    private func change<Result>(_ name: String, _ body: (inout ConsumerGroup) throws -> Result) throws -> Result {
        guard (1...LogLimits.groupNameBytesMax).contains(name.utf8.count) else { throw StreamError.invalidGroupName }
        guard groups.count < LogLimits.groupsMax || groups[name] != nil else {
            throw StreamError.limitReached("consumer groups", limit: LogLimits.groupsMax)
        }
        var group = groups[name] ?? ConsumerGroup()
        group.enter(context.history, at: now)
        let result = try body(&group)

        if let time = group.nextDeadline, time < group.alarm.time {
            let timer = try checkingLimits { after(.milliseconds(max(0, time - now))).expireMembers(of: name) }
            if let former = group.alarm.timer { cancel(former) }
            group.alarm = Alarm(timer: timer, time: time)
        }
        if group.phase == .empty {
            if let timer = group.alarm.timer { cancel(timer) }
            group.alarm = Alarm()
        }
        let isUnused = group.phase == .empty && group.positionCount <= 0
        groups[name] = isUnused ? nil : group
        return result
    }

    /// Returns the ID with which a new member joins. A member that repeats its first request then leaves no second member behind.
    distributed func newMember(for client: String) -> String {
        ConsumerGroup.newID(for: client, context.uuid().uuidString.lowercased(), at: now)
    }

    /// Lets a member join a group.
    distributed func join(_ group: String, as member: ConsumerGroup.Member) throws -> ConsumerGroup.Membership {
        let generation = try change(group) { try $0.join(member, at: now, bytesMax: 256 << 10) }
        return ConsumerGroup.Membership(group: group, member: member.id, generation: generation)
    }

    /// Lets a member wait for its assignment. The leader brings the assignments of all members, by their IDs.
    distributed func sync(_ membership: ConsumerGroup.Membership, _ assignments: [String: [UInt8]]) throws {
        try change(membership.group) { try $0.sync(membership, assignments, at: now) }
    }

    /// Keeps a member in its group. Throws ``StreamError/rebalancing`` if the member has to join again.
    distributed func heartbeat(_ membership: ConsumerGroup.Membership) throws {
        _ = try change(membership.group) { try $0.noteAlive(membership, at: now) }
        if groups[membership.group]?.phase == .joining { throw StreamError.rebalancing }
    }

    distributed func leave(_ group: String, member: String) throws {
        try change(group) { try $0.leave(member, at: now) }
    }

    /// Removes the members of a group that are late. The group's timer calls this.
    distributed func expireMembers(of name: String) throws {
        guard groups[name] != nil else { return }
        try change(name) { group in
            let followsOutage = group.alarm.time < now - Self.timerDelayMax
            group.alarm = Alarm()
            if followsOutage {
                group.extendDeadlines(at: now)
            } else {
                group.expire(at: now)
            }
        }
    }

    /// Stores positions of a group, and returns a result for each.
    ///
    /// With the number of a stream, the method refuses the positions in a later stream of the same name.
    distributed func commit(_ committed: [Position], as membership: ConsumerGroup.Membership, stream: Int?)
        throws
        -> [FormerResult]
    {
        try change(membership.group) { group in
            try group.allowCommit(by: membership, at: now)
            return committed.map { position in
                result(for: position.partition) { id, _ in
                    let key = PositionKey(id, membership.group)
                    if let stream, stream != id.stream {
                        throw StreamError.noSuchStream(position.partition.stream)
                    }
                    guard position.note.utf8.count <= LogLimits.noteBytesMax else { throw StreamError.noteTooLong }
                    guard positions.count < LogLimits.positionsMax || positions[key] != nil else {
                        throw StreamError.limitReached("positions of consumer groups", limit: LogLimits.positionsMax)
                    }
                    let former = exchange(&positions[key], with: position)
                    if former == nil { group.positionCount += 1 }
                }
            }
        }
    }

    private func positions(of group: String, in stream: Int) -> Slice<ReplicatedSortedMap<PositionKey, Position>> {
        let first = PositionKey(PartitionID(stream: stream, index: 0), group)
        let end = PositionKey(PartitionID(stream: stream, index: .max), group)
        return positions[first..<end]
    }

    /// Deletes a group that has no members, with its positions.
    distributed func deleteGroup(_ name: String) throws {
        guard let group = groups[name] else { throw StreamError.noSuchGroup(name) }
        guard group.phase == .empty else { throw StreamError.groupInUse(name) }
        // The positions in deleted streams go too. Otherwise `discard` would count them against a later group of this name.
        var next = positions.first?.key.stream
        while let stream = next {
            for (key, _) in positions(of: name, in: stream) { positions[key] = nil }
            next = positions[PositionKey(PartitionID(stream: stream + 1, index: 0), "")...].first?.key.stream
        }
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
        guard actors.count < LogLimits.actorsMax || actors[key] != nil else {
            throw StreamError.limitReached("actors as consumers", limit: LogLimits.actorsMax)
        }
        let new = FormerActor(callback: callback, offsets: offsets.map { max(0, $0) })
        actors[key, default: new].callback = callback
        feed(key)
    }

    distributed func removeActor(_ name: String, from streamName: String) throws {
        let key = ActorConsumer.Key(stream: try stream(streamName).number, name: name)
        actors[key] = nil
        for (call, owner) in lastCalls where owner == key { lastCalls[call] = nil }
    }

    private func actorKeys(of stream: Int) -> [ActorConsumer.Key] {
        // Each append asks, and most logs have no actors.
        guard !actors.isEmpty else { return [] }
        let first = ActorConsumer.Key(stream: stream, name: "")
        let end = ActorConsumer.Key(stream: stream + 1, name: "")
        return actors[first..<end].map(\.key)
    }

    /// Puts an actor's next records into the outbox, which runs each call once. Does nothing while earlier records are still there.
    private func feed(_ key: ActorConsumer.Key) {
        guard !isFrozen, var consumer = actors[key], consumer.inFlight == 0 else { return }
        let callsMax = min(LogLimits.callsPerActorMax, LogLimits.actorCallsMax / actors.count)
        var byteCount = 0
        var lastCall: EffectID?
        var hasRoom: Bool { consumer.inFlight < callsMax && byteCount < LogLimits.bytesPerActorMax }
        feeding: for _ in consumer.offsets.indices where hasRoom {
            let index = consumer.turn
            consumer.turn = (index + 1) % consumer.offsets.count
            while hasRoom {
                let next = logs.deliveries(
                    of: PartitionID(stream: key.stream, index: index), from: consumer.offsets[index],
                    limit: callsMax - consumer.inFlight)
                guard !next.isEmpty else { break }
                for delivery in next {
                    // If the outbox is full, the offset stays, and the next answer or append sends the record.
                    guard let id = try? checkingLimits({ call(consumer.callback, with: delivery) }) else {

                        break feeding
                    }
                    consumer.inFlight += 1
                    consumer.offsets[index] = delivery.offsets.upperBound
                    byteCount += delivery.byteCount
                    lastCall = id
                }
            }
        }
        if let lastCall {
            actors[key] = consumer
            lastCalls[lastCall] = key
        }
    }

    func effectSucceeded(_ result: EffectResult) { finishCall(result.id) }

    func effectFailed(_ failure: EffectFailure) { finishCall(failure.id) }

    /// Sends an actor its next records if the call that has ended was the actor's last call.
    private func finishCall(_ id: EffectID) {
        guard let key = lastCalls.removeValue(forKey: id) else { return }
        actors[key]?.inFlight = 0
        feed(key)
    }

    // MARK: - Conversion

    /// Stops the calls of actors, and returns the state that the coordinator takes.
    distributed func freeze() -> FormerState {
        isFrozen = true
        return FormerState(streams: streams.map(\.value), actorKeys: actors.map(\.key), actors: actors.map(\.value))
    }

    /// Returns the next positions after a number of positions of the streams that exist.
    @Query distributed func positions(after count: Int) -> [GroupPosition] {
        let living = Set(streams.map(\.value.number))
        return positions.lazy.filter { living.contains($0.key.stream) }.dropFirst(count).prefix(
            LogLimits.removalsMax
        ).map {
            GroupPosition(key: $0.key, position: $0.value)
        }
    }

    @Query distributed func names() -> [String] { streams.map(\.key) }

    /// Removes batches that a shard has taken, so that the conversion needs little room.
    distributed func dropCopied(_ keys: [BatchKey]) {
        for key in keys { logs.removeBatch(at: key) }
    }

    /// Returns the actors that have calls in the outbox.
    @Query distributed func busyActors() -> [ActorConsumer.Key] { actors.filter { $0.value.inFlight > 0 }.map(\.key) }

    @Query distributed func copy(_ id: PartitionID, after offset: Int) -> PartitionCopy {
        var copy = PartitionCopy(of: id, after: offset, in: logs.batches)
        guard copy.isAtEnd, let former = logs.partitions[id] else { return copy }
        var partition = Partition(
            start: former.start, end: former.end, recordsEnd: former.end, latestTime: former.latestTime)
        partition.restoreTime = producerHistory == context.history ? producerHistoryBegan : now
        partition.cleaning = Partition.Cleaning(dirtyBytes: former.byteCount, dirtySince: now)
        copy.finish(with: partition, logs.producers.filter { $0.key.partition == id })
        return copy
    }
}
