import Lockstep
import LockstepStreams
import NIOCore

// The requests that write and read records.
extension Session {
    /// The valid values of `acks`: −1 for all replicas, 0 for no response, and 1 for the leader. Each write waits for all replicas.
    private static let validAcks = -1...1
    /// The `isolation_level` of a consumer that reads only committed records.
    private static let readCommitted = 1
    /// The longest wait of a fetch, in milliseconds. While a fetch waits, its session does not notice that the client has gone.
    private static let fetchWaitMsMax = 30_000
    /// The pause before a fetch that has some records reads again, so that it does not cause a query for each new record.
    private static let refetchPause = Duration.milliseconds(10)
    /// The time for which a shard that does not answer holds up the reads of other shards.
    static let readTimeout = Duration.seconds(5)
    /// The values of `timestamp` with which `ListOffsets` asks for the end, for the start, and for the record with the greatest time.
    private static let latestTimestamp = -1
    private static let earliestTimestamp = -2
    private static let maxTimestamp = -3
    /// The values that ask for the start of the local records, and for the last record in remote storage (KIP-405). All records are local.
    private static let earliestLocalTimestamp = -4
    private static let latestTieredTimestamp = -5

    // MARK: - Writing

    /// Stores the batches of several requests together.
    func produce(_ requests: [ProduceRequest]) async throws -> [ProduceResponse] {
        var requests = requests
        for place in requests.indices where requests[place].topicData.contains(where: { $0.topic.id != nil }) {
            for (index, topic) in try await resolve(requests[place].topicData.map(\.topic)).enumerated() {
                requests[place].topicData[index].topic = topic
            }
        }
        let topics = try await streams.topics(requests.flatMap { $0.topicData.map(\.topic.name) })
        var batches: [ProducedBatch] = []
        for request in requests {
            if let id = request.transactionalID, allows(.transact(id: id)) { ownTransactionalID = id }
            // A user who never had the right to a transaction must not be able to spoil it.
            let ownID = request.transactionalID == ownTransactionalID ? ownTransactionalID : nil
            for data in request.topicData {
                guard let topic = data.topic.find(in: topics) else { continue }
                let refusal = refusal(of: request, for: topic.name)
                for partition in data.partitionData {
                    let check = { @Sendable in
                        ProducedBatch(
                            partition.records, to: partition.index, of: topic, transactionalID: ownID, refusal: refusal)
                    }
                    // A codec would hold up the other connections. The check reports a header that cannot be read.
                    let needsCodec =
                        topic.settings.recompresses || (try? RecordBatch(partition.records))?.isCompressed == true
                    batches.append(needsCodec ? await Task.detached(operation: check).value : check())
                }
            }
        }
        var outcomes = try await streams.produce(batches).makeIterator()
        return requests.map { request in
            ProduceResponse(
                responses: request.topicData.map { data in
                    let exists = data.topic.find(in: topics) != nil
                    return .init(
                        topic: data.topic,
                        partitionResponses: data.partitionData.map { partition in
                            let outcome = exists ? outcomes.next() : nil
                            return Self.answer(
                                for: partition.index, outcome ?? .failure(absence(of: data.topic, in: request)))
                        })
                })
        }
    }

    /// Returns the error for a topic that does not exist. A user without the right to a name does not learn that.
    private func absence(of topic: TopicReference, in request: ProduceRequest) -> Refusal {
        guard topic.id == nil, let refusal = refusal(of: request, for: topic.name) else { return topic.absence }
        return refusal
    }

    private func refusal(of request: ProduceRequest, for topic: String) -> Refusal? {
        let needed: [KafkaAccess?] = [request.transactionalID.map(KafkaAccess.transact), .write(topic: topic)]
        for case let access? in needed where !allows(access) { return access.refusal }
        return Self.validAcks.contains(request.acks) ? nil : Refusal(.invalidRequiredAcks, "Set acks to all, 1 or 0.")
    }

    private static func answer(for index: Int, _ outcome: PartitionOutcome) -> ProduceResponse.Partition {
        switch outcome.mapError(Refusal.init(ofPartition:)) {
        case .success(let stored):
            .init(index: index, baseOffset: stored.offset, logAppendTimeMs: stored.time, logStartOffset: stored.start)
        case .failure(let refusal): .init(index: index, errorCode: refusal.code, errorMessage: refusal.message)
        }
    }

    func deleteRecords(_ request: DeleteRecordsRequest) async throws -> DeleteRecordsResponse {
        let asked = try await AskedPartitions(
            request.topics.map { ($0.name, $0.partitions) }, index: \.partitionIndex, needing: KafkaAccess.manage,
            in: self)
        // As in Kafka, a console cannot empty the state of a stream job.
        let allowed = asked.addresses.indices.filter {
            asked.topics[asked.addresses[$0].name.stream]?.settings.isOnlyCompacted != true
        }
        let removed = try await streams.removeRecords(
            before: allowed.map { asked.items[$0].offset }, from: allowed.map { asked.addresses[$0] })
        var outcomes = asked.addresses.map { _ in PartitionOutcome.failure(Refusal(.policyViolation, "")) }
        for (place, outcome) in zip(allowed, removed) { outcomes[place] = outcome }
        let answers = asked.answers(outcomes) {
            DeleteRecordsResponse.Partition(partitionIndex: $0, lowWatermark: $2?.start ?? -1, errorCode: $1)
        }
        return .init(topics: answers.map { .init(name: $0.name, partitions: $1) })
    }

    // MARK: - Reading

    /// Reads batches, and reads again as records arrive, until the response is large enough or has an error, or the wait is over.
    func fetch(_ request: FetchRequest) async throws -> FetchResponse {
        let asked = try await AskedPartitions(
            request.topics.map { ($0.topic, $0.partitions) }, index: \.partition, needing: KafkaAccess.read, in: self)
        let watch = try await streams.arrivals.watch(asked.addresses, of: asked.topics)
        let timer = Broker.loop.eventLoop.scheduleTask(
            in: .milliseconds(Int64(min(request.maxWaitMs, Self.fetchWaitMsMax)))
        ) { watch.end() }
        defer { timer.cancel() }
        var outcomes = try await fetchWithinMemory(request, asked)
        while !asked.hasRefusals {
            let results = outcomes.compactMap(\.value)
            let byteCount = results.reduce(0) { $0 + $1.fetchedBytes }
            let isComplete =
                byteCount >= request.minBytes || results.count < outcomes.count
                || results.contains { $0.nextBatchBytes != nil }
            guard !isComplete, await watch.next() else { break }
            if byteCount > 0 { try await Task.sleep(for: Self.refetchPause) }
            outcomes = try await fetchWithinMemory(request, asked)
        }
        let answers = asked.answers(outcomes) { index, code, result in
            let result = result ?? PartitionResult()
            return FetchResponse.Partition(
                partitionIndex: index, errorCode: code, highWatermark: result.end, lastStableOffset: result.stableEnd,
                logStartOffset: result.start,
                abortedTransactions: result.aborted.map { .init(producerID: $0.producer, firstOffset: $0.firstOffset) },
                records: result.batches)
        }
        return .init(responses: answers.map { .init(topic: $0, partitions: $1) })
    }

    /// Reads batches. A batch above the connection's share of the memory waits for its turn, and is left to the next request after a long wait.
    private func fetchWithinMemory(_ request: FetchRequest, _ asked: AskedPartitions<FetchRequest.Partition>)
        async throws -> [PartitionOutcome]
    {
        let fetches = asked.items.map { Fetch(from: $0.fetchOffset, bytesMax: $0.partitionMaxBytes) }
        let share = broker.connections.responseBytesMax
        var options = Fetch.Options(
            bytesMax: min(request.maxBytes, share), isCommitted: request.isolationLevel == Self.readCommitted)
        options.batchBytesMax = share
        var outcomes = try await streams.fetch(fetches, options, from: asked.addresses, within: Self.readTimeout)
        let blocked = outcomes.indices.filter { outcomes[$0].value?.batches.isEmpty == true }.map {
            (place: $0, bytes: outcomes[$0].value?.nextBatchBytes ?? 0)
        }
        guard let (place, bytes) = blocked.filter({ $0.bytes > share }).randomElement() else { return outcomes }
        batchPermit = nil
        batchPermit = try await broker.connections.waitForPermit(bytes: bytes)
        guard batchPermit != nil else { return outcomes }
        options.batchBytesMax = bytes
        outcomes[place] = try await streams.fetch(
            [fetches[place]], options, from: [asked.addresses[place]], within: Self.readTimeout)[0]
        return outcomes
    }

    func listOffsets(_ request: ListOffsetsRequest) async throws -> ListOffsetsResponse {
        let asked = try await AskedPartitions(
            request.topics.map { ($0.name, $0.partitions) }, index: \.partitionIndex, needing: nil, in: self)
        let isCommitted = request.isolationLevel == Self.readCommitted
        var found: [Result<(offset: Int, time: Int), any Error>] = []
        for (place, bounds) in try await streams.offsets(of: asked.addresses, within: Self.readTimeout).enumerated() {
            switch asked.items[place].timestamp {
            case Self.latestTimestamp: found.append(bounds.map { (isCommitted ? $0.stableEnd : $0.end, -1) })
            case Self.earliestTimestamp, Self.earliestLocalTimestamp: found.append(bounds.map { ($0.start, -1) })
            case Self.latestTieredTimestamp: found.append(bounds.map { _ in (-1, -1) })
            case let time:
                // A search decodes batches, which would hold up the other connections.
                let search = Task.detached { [streams, partition = asked.addresses[place]] in
                    _ = try bounds.get()
                    if time == Session.maxTimestamp {
                        return try await streams.latestRecord(of: partition, isCommitted: isCommitted)
                    }
                    return try await streams.firstRecord(of: partition, notBefore: time, isCommitted: isCommitted)
                }
                found.append(await search.result.map { $0 ?? (-1, -1) })
            }
        }
        let answers = asked.answers(found) {
            ListOffsetsResponse.Partition(
                partitionIndex: $0, errorCode: $1, timestamp: $2?.time ?? -1, offset: $2?.offset ?? -1)
        }
        return .init(topics: answers.map { .init(name: $0.name, partitions: $1) })
    }
}
