import LockstepCollections
@_spi(Services) import LockstepShards
import LockstepStorage

/// Some partitions of a set of streams. A shard knows nothing of consumer groups and transactional IDs, and never calls the coordinator.
///
/// Partitions are no keyed state, because the calls of a slot wait while it moves. ``PartitionMove`` moves them while they serve.
/// Every replica runs the same updates, so a method must not trap on any input.
@Replicated
distributed actor StreamShard: ClientAware, ChecksBeforeChanging {
    @Wire
    enum Change: Codable, Sendable {
        /// A small, stable batch travels with its change, so that a reader at the end of a partition needs no query.
        case appended(PartitionID, end: Int, batch: [UInt8]?)
        /// A topic has changed, or is gone.
        case revised
    }

    /// The partitions of some topics, with the revision of each topic by its number.
    @Wire
    struct Survey: Codable, Sendable {
        var revisions: [Int: Int] = [:]
        var ids: [PartitionID] = []
        var partitions: [Partition] = []
        /// The number of the topic with which the next survey begins; nil after the last topic.
        var next: Int?
    }

    /// The copies of the topics that have had partitions here, by their numbers.
    @PerShard private var topics = ReplicatedSortedMap<Int, Topic>()
    @PerShard private var logs = PartitionLogs()
    /// The partitions that are gone, and whose batches a timer removes.
    @PerShard private var discarded = ReplicatedSortedMap<PartitionID, Bool>()
    /// The time for which the timer of each topic's retention is set, in milliseconds since 1970.
    @PerShard private var alarms = ReplicatedSortedMap<Int, Int>()
    /// The clients that read each stream. Only these clients receive the stream's changes.
    @PerShard private var followers = ReplicatedSortedMap<Int, [SessionKey]>()
    /// The history of the last update, and the time at which a restore has begun that history.
    @PerShard private var history: HistoryID? = nil
    @PerShard private var restoreTime = 0

    private var now: Int { context.now.milliseconds }

    /// Does nothing. Only an actor with a keyed method can be hosted in shards.
    @Keyed(by: "key") @Query distributed func has(_ key: Int) -> Bool { true }

    // MARK: - Topics

    /// Takes later copies of topics, and creates and drops partitions as they say.
    distributed func adopt(_ copies: [Topic], asShard shard: Int) throws {
        noteHistory()
        for topic in copies {
            let former = topics[topic.number]
            if let former, former.revision >= topic.revision { continue }
            topics[topic.number] = topic
            let hasMoveEnded = former?.move != topic.move
            let knownCount = former?.homes.count ?? 0
            for (index, home) in topic.homes.enumerated() {
                let id = topic[index].id
                if home == shard {
                    if index >= knownCount, !topic.hasMoved(index), discarded[id] == nil {
                        logs.partitions[id] = Partition()
                    }
                    if hasMoveEnded, logs.partitions[id]?.phase == .sealed { logs.partitions[id]?.phase = .serving }
                } else if hasMoveEnded || topic.move?.index != index {
                    try remove(id)
                }
            }
            tellReaders(of: topic.number, .revised)
            try trim(topic.number, at: now)
        }
    }

    /// Drops the partitions of deleted topics.
    distributed func drop(_ numbers: [Int]) throws {
        for number in numbers {
            for partition in topics.removeValue(forKey: number)?.partitions ?? [] { try remove(partition.id) }
            if alarms.removeValue(forKey: number) != nil { cancelTimer("trim \(number)") }
            tellReaders(of: number, .revised)
            followers[number] = nil
        }
    }

    private func remove(_ id: PartitionID) throws {
        guard logs.partitions.removeValue(forKey: id) != nil else { return }
        if discarded.isEmpty { try checkingLimits { timer(after: .zero).discard() } }
        discarded[id] = true
    }

    distributed func discard() throws {
        var budget = LogLimits.removalsMax
        while let id = discarded.first?.key, logs.discard(id, budget: &budget) { discarded[id] = nil }
        if !discarded.isEmpty { try checkingLimits { timer(after: .zero).discard() } }
    }

    @Query distributed func survey(from first: Int) -> Survey {
        var survey = Survey()
        for (number, topic) in topics[first...] {
            guard survey.ids.count + survey.revisions.count < LogLimits.surveyedEntriesMax else {
                survey.next = number
                break
            }
            survey.revisions[number] = topic.revision
            for (id, partition) in logs.partitions[topic[0].id..<topic[.max].id] where partition.phase == .serving {
                survey.ids.append(id)
                survey.partitions.append(partition)
            }
        }
        return survey
    }

    @Query distributed func topic(numbered number: Int) -> Topic? { topics[number] }

    /// Returns the time of the last update.
    @Query distributed func time() -> Timestamp { context.now }

    // MARK: - Calls for partitions

    private func topic(of target: PartitionTarget) throws(Retry) -> Topic {
        guard let topic = topics[target.id.stream], topic.revision >= target.revision else { throw .shardIsBehind }
        guard topic.revision == target.revision, topic.homes.indices.contains(target.id.index) else { throw .later }
        return topic
    }

    /// Runs `body` with the place of each target among all targets. Throws before any of them if a partition has to wait.
    private func results(
        for targets: [PartitionTarget], count: Int, _ body: (Int, inout Partition, inout PartitionResult) throws -> Void
    ) throws -> [PartitionResult] {
        let targetTopics = try targets.map { target in
            let topic = try topic(of: target)
            if topic.move != nil, logs.partitions[target.id]?.phase == .sealed { throw Retry.later }
            guard discarded.isEmpty || discarded[target.id] == nil else { throw Retry.later }
            return topic
        }
        return targets.indices.prefix(count).map { place in
            var result = PartitionResult()
            guard var partition = logs.partitions[targets[place].id], partition.phase == .serving else {
                // A partition gets a new home only after that shard has all of it.
                result.error = .partitionNotRestored(targets[place].id.index, stream: targetTopics[place].name)
                return result
            }
            do {
                try body(place, &partition, &result)
            } catch {
                // The only other error is that of a timer for which the group has no room.
                result.error = error as? StreamError ?? .limitReached("timers", limit: LogLimits.timersMax)
            }
            result.start = partition.start
            result.end = partition.end
            result.stableEnd = partition.stableEnd
            result.byteCount = partition.byteCount
            return result
        }
    }

    private func tellReaders(of stream: Int, _ change: Change) { publish(change, to: Set(followers[stream] ?? [])) }

    // MARK: - Writing

    private func noteHistory() {
        guard history != context.history else { return }
        if history != nil { restoreTime = now }
        history = context.history
    }

    distributed func append(_ appends: [Append], to targets: [PartitionTarget]) throws -> [PartitionResult] {
        noteHistory()
        return try results(for: targets, count: appends.count) { place, partition, result in
            let id = targets[place].id
            let topic = try topic(of: targets[place])
            let wasEmpty = partition.byteCount == 0
            partition.restoreTime = max(partition.restoreTime, restoreTime)
            let (offset, stored) = try logs.append(
                appends[place], to: id, &partition, lastEarlierProducer: topic.lastEarlierProducer, at: now)
            result.offset = offset
            guard let stored else { return }
            let travels = stored.count <= LogLimits.publishedBatchBytesMax && partition.transactions.isEmpty
            finishWrite(to: id, &partition, of: topic, wasEmpty: wasEmpty, publishing: travels ? stored : nil)
        }
    }

    distributed func write(_ marker: Marker, to targets: [PartitionTarget]) throws -> [PartitionResult] {
        try results(for: targets, count: targets.count) { place, partition, _ in
            let wasEmpty = partition.byteCount == 0
            logs.write(marker, to: targets[place].id, &partition, at: now)
            try finishWrite(
                to: targets[place].id, &partition, of: topic(of: targets[place]), wasEmpty: wasEmpty, publishing: nil)
        }
    }

    /// Tells the readers, applies the retention, and saves the partition.
    private func finishWrite(
        to id: PartitionID, _ partition: inout Partition, of topic: Topic, wasEmpty: Bool, publishing batch: [UInt8]?
    ) {
        tellReaders(of: id.stream, .appended(id, end: partition.end, batch: batch))
        let retention = topic.settings.retention.inEffect
        let isTooLarge =
            retention.isExceeded(byRecords: partition.end - partition.start)
            || retention.isExceeded(byBytes: partition.byteCount)
        // An empty partition has no timer for the age of its records yet.
        if isTooLarge || wasEmpty {
            var budget = LogLimits.removalsMax
            // A shard has one timer for each topic, which is far below its limit.
            try? setAlarm(of: id.stream, by: logs.trim(id, &partition, to: retention, at: now, budget: &budget))
        }
        logs.partitions[id] = partition
    }

    /// Returns the offset at which a write of Swift was stored in each partition; −1 if the write is new there.
    @Query distributed func find(_ write: WriteID, digest: RecordDigest, in targets: [PartitionTarget]) throws
        -> [PartitionResult]
    {
        let batch = Producer.Written(sequence: write.sequence, count: 1, offset: 0, digest: digest)
        return try results(for: targets, count: targets.count) { place, _, result in
            var producer = logs.producers[ProducerKey(partition: targets[place].id, name: write.producer)]
            result.offset = try producer?.note(batch, at: 0) ?? -1
        }
    }

    // MARK: - Retention and compaction

    /// Removes the records before some offsets. The offset −1 means all records.
    distributed func removeRecords(before offsets: [Int], from targets: [PartitionTarget]) throws -> [PartitionResult] {
        try results(for: targets, count: offsets.count) { place, partition, _ in
            let offset = offsets[place]
            guard (-1...partition.end).contains(offset) else { throw StreamError.offsetOutOfRange(offset) }
            try setAlarm(of: targets[place].id.stream, by: now)
            partition.start = max(partition.start, offset < 0 ? partition.end : offset)
            logs.partitions[targets[place].id] = partition
        }
    }

    /// Applies the retention to the partitions of a stream. The stream's timer calls this with the time for which it was set.
    distributed func trim(_ number: Int, at time: Int) throws {
        guard let topic = topics[number] else { return }
        if alarms[number] == time { alarms[number] = nil }
        var budget = LogLimits.removalsMax
        for id in topic.partitions.map(\.id) {
            guard var partition = logs.partitions[id], partition.phase == .serving else { continue }
            let next = logs.trim(id, &partition, to: topic.settings.retention.inEffect, at: now, budget: &budget)
            logs.partitions[id] = partition
            try setAlarm(of: number, by: next)
        }
    }

    /// Makes the timer of a stream fire no later than a time. Does nothing for nil.
    private func setAlarm(of number: Int, by time: Int?) throws {
        guard let time, time < alarms[number, default: .max] else { return }
        try checkingLimits { timer("trim \(number)", after: .milliseconds(time - now)).trim(number, at: time) }
        alarms[number] = time
    }

    /// Applies the work of a cleaner, unless the topic has changed, the partition moves, or another cleaner was faster.
    distributed func clean(_ range: CleanedRange, of target: PartitionTarget) throws {
        guard try topic(of: target).move?.index != target.id.index, var partition = logs.partitions[target.id],
            partition.cleaning.count == range.count
        else { throw Retry.later }
        logs.apply(range, to: target.id, &partition)
        logs.partitions[target.id] = partition
    }

    /// Ends the passes of the compaction that are under way in some partitions.
    distributed func interruptCleaners(of targets: [PartitionTarget]) throws -> [PartitionResult] {
        try results(for: targets, count: targets.count) { place, partition, _ in
            partition.cleaning.count += 1
            logs.partitions[targets[place].id] = partition
        }
    }

    // MARK: - Reading

    /// Returns whole batches. The first batch of a partition may begin before its offset.
    @Query distributed func fetch(_ fetches: [Fetch], _ options: Fetch.Options, from targets: [PartitionTarget]) throws
        -> [PartitionResult]
    {
        var total = 0
        return try results(for: targets, count: fetches.count) { place, partition, result in
            let fetch = fetches[place]
            guard (partition.start...partition.end).contains(fetch.offset) else {
                throw StreamError.offsetOutOfRange(fetch.offset)
            }
            logs.read(fetch, options, of: targets[place].id, partition, into: &result, total: &total)
            if partition.cleaning.count > 0 { result.cleaning = partition.cleaning }
        }
    }

    /// Returns the offsets and the latest time of partitions. With a time, it also returns the offset at which a search begins.
    @Query distributed func offsets(of targets: [PartitionTarget], searching time: Int?) throws -> [PartitionResult] {
        try results(for: targets, count: targets.count) { place, partition, result in
            result.time = partition.latestTime
            result.cleaning = partition.cleaning
            if let time { result.offset = logs.searchStart(for: time, in: targets[place].id, partition) }
        }
    }

    @Query distributed func producers(of targets: [PartitionTarget]) throws -> [PartitionResult] {
        try results(for: targets, count: targets.count) { place, partition, result in
            result.producers = logs.describeProducers(of: targets[place].id, partition)
        }
    }

    /// Lets the calling client receive the changes of a stream, until its session ends.
    distributed func follow(_ number: Int) {
        guard let client = context.client, !followers[number, default: []].contains(client) else { return }
        followers[number, default: []].append(client)
    }

    func sessionEnded(_ session: SessionKey) {
        for (number, clients) in followers where clients.contains(session) {
            followers[number] = clients.count == 1 ? nil : clients.filter { $0 != session }
        }
    }

    // MARK: - Moving

    private func checkMove(of target: PartitionTarget) throws(Retry) {
        guard try topic(of: target).move?.index == target.id.index, discarded[target.id] == nil else { throw .later }
    }

    /// Returns the batches after an offset. After the last batch of a sealed partition come its producers, from one producer on.
    @Query distributed func copy(_ target: PartitionTarget, after offset: Int, from producer: ProducerKey?) throws
        -> PartitionCopy
    {
        try checkMove(of: target)
        return try copy(target.id, after: offset, from: producer, endingIn: .sealed)
    }

    /// Returns a part of a partition. Only a partition in some phase has a last part.
    private func copy(
        _ id: PartitionID, after offset: Int, from producer: ProducerKey?, endingIn phase: Partition.Phase
    )
        throws(Retry) -> PartitionCopy
    {
        guard let partition = logs.partitions[id], partition.phase != .arriving, offset <= partition.end else {
            throw .later
        }
        var copy = PartitionCopy(of: id, after: offset, in: logs.batches)
        copy.sourceEnd = partition.end
        if copy.isAtEnd, partition.phase == phase {
            copy.add(logs.producers[ProducerKey.all(of: id, from: producer)], finishingWith: partition)
        }
        return copy
    }

    distributed func seal(_ target: PartitionTarget) throws {
        try checkMove(of: target)
        guard var partition = logs.partitions[target.id] else { throw Retry.later }
        noteHistory()
        partition.phase = .sealed
        partition.restoreTime = max(partition.restoreTime, restoreTime)
        logs.partitions[target.id] = partition
    }

    /// Takes a part of a partition if it is the next part. Returns the offset after which this shard needs batches; nil if it has all.
    distributed func receive(_ copy: PartitionCopy?, of target: PartitionTarget) throws -> Int? {
        try checkMove(of: target)
        var partition = logs.partitions[target.id] ?? Partition(phase: .arriving)
        defer { logs.partitions[target.id] = partition }
        if let copy, partition.phase == .arriving, copy.offset == partition.end {
            try logs.receive(copy, of: target.id, &partition)
        }
        return partition.phase == .arriving ? partition.end : nil
    }

    distributed func delayWriters(of target: PartitionTarget, by time: Duration) throws {
        try checkMove(of: target)
        logs.partitions[target.id]?.writersWaitUntil = now + time.wholeMilliseconds
    }

    /// Throws while the writers of a partition should wait. Writers ask first, because even a refused batch would be written to the log.
    @Query distributed func checkWritable(_ targets: [PartitionTarget], at time: Int) throws {
        _ = try results(for: targets, count: 0) { _, _, _ in }
        guard targets.compactMap({ logs.partitions[$0.id]?.writersWaitUntil }).allSatisfy({ $0 <= max(time, now) })
        else { throw Retry.later }
    }

    // MARK: - Restoring

    /// Returns a part of a partition that nothing writes or compacts, as ``copy(_:after:from:)`` does.
    @Query distributed func export(_ id: PartitionID, after offset: Int, from producer: ProducerKey?) throws
        -> PartitionCopy
    {
        try copy(id, after: offset, from: producer, endingIn: .serving)
    }

    /// Takes the next part of a partition of a restored topic. After the last part, the partition serves.
    ///
    /// - Returns: The offset after which this shard needs batches, as the result's `end`.
    distributed func restore(_ copy: PartitionCopy, of target: PartitionTarget) throws -> PartitionResult {
        guard try topic(of: target).hasMoved(target.id.index), discarded[target.id] == nil else { throw Retry.later }
        var partition = logs.partitions[target.id] ?? Partition(phase: .arriving)
        if partition.phase == .arriving, copy.offset == partition.end {
            if copy.partition != nil { try setAlarm(of: target.id.stream, by: now) }
            try logs.receive(copy, of: target.id, &partition)
            // The later batches of all producers are gone.
            partition.restoreTime = now
            partition.nextProducerToCheck = nil
            logs.partitions[target.id] = partition
        }
        var result = PartitionResult()
        result.end = partition.end
        return result
    }

    #if DEBUG
        /// Returns a sentence for each broken invariant. The query reads all records, so a release build does not offer it to clients.
        @Query distributed func checkInvariants() -> [String] { logs.checkInvariants() }
    #endif
}
