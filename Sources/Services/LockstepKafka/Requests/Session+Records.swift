import Lockstep
import LockstepStreams

// The requests that write and read records.
extension Session {
    /// The valid values of `acks`: −1 for all replicas, 0 for no response, and 1 for the leader. Each write waits for all replicas.
    private static let validAcks = -1...1
    /// The value of `acks` with which a client expects no response.
    private static let noAcks = 0
    /// The longest wait of a fetch, in milliseconds. While a fetch waits, its session does not notice that the client has gone.
    private static let fetchWaitMsMax = 30_000
    /// The pause before a fetch that has some records reads again, so that it does not cause a query for each new record.
    private static let refetchPause = Duration.milliseconds(10)
    /// The `timestamp` with which `ListOffsets` asks for the offset of the next record.
    private static let latestTimestamp = -1
    /// The `timestamp` with which `ListOffsets` asks for the first offset that is kept.
    private static let earliestTimestamp = -2

    // MARK: - Writing

    /// Stores the batches of several requests in one update.
    ///
    /// - Returns: False if a client that expects no response has lost a batch. Only a closed connection can tell that client.
    func produce(_ requests: [Request]) async throws -> Bool {
        let parsed = try requests.map { request in
            let transactionalID = try request.input.optionalString()
            let acks = try request.input.int16()
            try request.input.skip(Int32.self, "timeout_ms")
            let topics = try request.readTopics { input, partition in
                let records = try input.bytes()
                return Self.check(records, for: partition, acks: acks, isTransactional: transactionalID != nil)
            }
            return (acks: acks, topics: topics)
        }

        let appends = parsed.flatMap { items(of: $0.topics).compactMap(\.value) }
        let stored = try await attempt { appends.isEmpty ? [] : try await log.append(appends) }

        // The log has a result for each batch that has passed the check, unless it has refused the whole update.
        var results = (stored.value ?? []).makeIterator()
        var staysOpen = true
        for (request, (acks, topics)) in zip(requests, parsed) {
            let version = request.version
            let outcomes = items(of: topics).map { checked -> (result: PartitionResult, refusal: Refusal?) in
                if let refusal = checked.failure { return (PartitionResult(), refusal) }
                guard let result = results.next() else { return (PartitionResult(), stored.failure) }
                return (result, result.error.map(Refusal.init))
            }
            request.writeTopics(topics, outcomes) { output, outcome in
                output.errorCode(outcome.refusal)
                output.int64(outcome.result.offset)  // base_offset
                output.int64(-1)  // log_append_time_ms
                if version >= 5 { output.int64(outcome.result.start) }  // log_start_offset
                if version >= 8 {
                    output.emptyArray()  // record_errors
                    output.errorMessage(outcome.refusal)
                }
            }
            request.writeThrottleTime()
            if acks == Self.noAcks {
                request.discardResponse()
                if outcomes.contains(where: { $0.refusal != nil }) { staysOpen = false }
            }
        }
        return staysOpen
    }

    /// Checks a batch on the node of its producer, so that the replicas need not parse its records.
    private static func check(_ records: [UInt8], for partition: PartitionName, acks: Int, isTransactional: Bool)
        -> Result<Append, Refusal>
    {
        guard validAcks.contains(acks) else {
            return .failure(Refusal(.invalidRequiredAcks, "Set acks to all, 1 or 0."))
        }
        do {
            let batch = try RecordBatch(records)
            guard !isTransactional, !batch.isTransactional else { return .failure(.noTransactions) }
            return .success(Append(try batch.checked(), to: partition))
        } catch {
            return .failure(Refusal(error))
        }
    }

    func initProducerID(_ request: Request) async throws {
        let transactionalID = try request.input.optionalString()
        let producerID = try await attempt {
            guard transactionalID == nil else { throw Refusal.noTransactions }
            return try await log.newProducer()
        }
        request.writeThrottleTime()
        request.output.errorCode(producerID.failure)
        request.output.int64(producerID.value ?? -1)
        request.output.int16(producerID.value == nil ? -1 : 0)  // producer_epoch
    }

    func deleteRecords(_ request: Request) async throws {
        let topics = try request.readTopics { input, partition in Position(partition, offset: try input.int64()) }
        let results = try await log.removeRecords(before: items(of: topics))
        request.writeThrottleTime()
        request.writeTopics(topics, results) { output, result in
            output.int64(result.start)  // low_watermark
            output.errorCode(of: result)
        }
    }

    // MARK: - Reading

    func fetch(_ request: Request) async throws {
        let version = request.version
        try request.input.skip(Int32.self, "replica_id")
        let maxWaitMs = try request.input.int32()
        let minBytes = try request.input.int32()
        let maxBytes = try request.input.int32()
        // Without transactions, all levels read the same records.
        try request.input.skip(Int8.self, "isolation_level")
        if version >= 7 {
            try request.input.skip(Int32.self, "session_id")
            try request.input.skip(Int32.self, "session_epoch")
        }
        let topics = try request.readTopics { input, partition in
            if version >= 9 { try input.skip(Int32.self, "current_leader_epoch") }
            let fetchOffset = try input.int64()
            if version >= 5 { try input.skip(Int64.self, "log_start_offset") }
            let partitionMaxBytes = try input.int32()
            return Fetch(partition, from: fetchOffset, bytesMax: partitionMaxBytes)
        }

        let bytesMax = min(maxBytes, broker.connections.responseBytesMax)
        // Whole batches seldom fill a response exactly, so a fetch that waited for all of it would wait until its deadline.
        let bytesMin = min(minBytes, max(1, bytesMax / 2))
        let results = try await read(
            items(of: topics), bytesMin: bytesMin, bytesMax: bytesMax, waitMs: min(maxWaitMs, Self.fetchWaitMsMax))

        request.writeThrottleTime()
        if version >= 7 {
            request.output.errorCode(nil)
            request.output.int32(0)  // session_id, which declines a fetch session
        }
        request.writeTopics(topics, results) { output, result in
            output.errorCode(of: result)
            output.int64(result.end)  // high_watermark
            output.int64(result.end)  // last_stable_offset
            if version >= 5 { output.int64(result.start) }  // log_start_offset
            output.emptyArray()  // aborted_transactions
            if version >= 11 { output.int32(-1) }  // preferred_read_replica
            output.bytes(result.bytes)  // records
        }
    }

    /// Reads batches, and reads again as records arrive, until the results have `bytesMin` bytes or an error, or the wait is over.
    private func read(_ fetches: [Fetch], bytesMin: Int, bytesMax: Int, waitMs: Int) async throws -> [PartitionResult] {
        try await broker.arrivals.watching(fetches.map(\.partition), milliseconds: waitMs) { arrivals in
            var results = try await fetchWithinMemory(fetches, bytesMax: bytesMax, from: log)
            while true {
                let byteCount = results.reduce(0) { $0 + $1.bytes.count }
                let isComplete = byteCount >= bytesMin || results.contains { $0.error != nil }
                guard !isComplete, await arrivals.next() != nil else { return results }
                if byteCount > 0 { try await Task.sleep(for: Self.refetchPause) }
                // This node's replica has published the arrival, so it has the new records.
                results = try await fetchWithinMemory(fetches, bytesMax: bytesMax, from: log.reading(.local))
            }
        }
    }

    /// Reads batches. A batch above the connection's share of the memory waits for its turn, and is left to the next request after a long wait.
    private func fetchWithinMemory(_ fetches: [Fetch], bytesMax: Int, from log: StreamLog.Handle) async throws
        -> [PartitionResult]
    {
        var fetches = fetches
        var batchBytesMax = max(bytesMax, broker.connections.responseBytesMax)
        while true {
            for index in fetches.indices { fetches[index].batchBytesMax = batchBytesMax }
            let results = try await log.fetch(fetches, bytesMax: bytesMax)
            guard let bytes = results.compactMap(\.withheldBytes).first else { return results }
            batchPermit = nil
            batchPermit = try await broker.connections.waitForPermit(bytes: bytes)
            guard batchPermit != nil else { return results }
            batchBytesMax = bytes
        }
    }

    func listOffsets(_ request: Request) async throws {
        let version = request.version
        try request.input.skip(Int32.self, "replica_id")
        if version >= 2 { try request.input.skip(Int8.self, "isolation_level") }
        let topics = try request.readTopics { input, partition in
            if version >= 4 { try input.skip(Int32.self, "current_leader_epoch") }
            return (partition: partition, timestamp: try input.int64())
        }

        let asked = items(of: topics)
        let timestamps = asked.map(\.timestamp)
        let results = try await log.search(asked.map(\.partition), times: timestamps)

        request.writeThrottleTime(since: 2)
        request.writeTopics(topics, zip(timestamps, results)) { output, answer in
            let (timestamp, result) = answer
            let offset =
                switch timestamp {
                case Self.latestTimestamp: result.end
                case Self.earliestTimestamp: result.start
                default: result.offset
                }
            output.errorCode(of: result)
            output.int64(result.time)  // timestamp
            output.int64(offset)
            if version >= 4 { output.int32(-1) }  // leader_epoch
        }
    }
}
