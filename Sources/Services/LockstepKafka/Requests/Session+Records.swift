import Lockstep
import LockstepStreams

// The requests that write and read records.
extension Session {
    /// Stores the batches of several requests in one update. Returns false if a client that expects no response has lost a batch.
    func produce(_ requests: [Request]) async throws -> Bool {
        let parsed = try requests.map { request in
            let isTransactional = try request.input.optionalString() != nil
            let acks = try request.input.int16()
            let _ = try request.input.int32()
            let topics = try request.readTopics { input, partition in
                Self.check(try input.bytes(), for: partition, acks: acks, isTransactional: isTransactional)
            }
            return (acks: acks, topics: topics)
        }
        let appends = parsed.flatMap { items(of: $0.topics).compactMap(\.value) }
        let stored = try await attempt { appends.isEmpty ? [] : try await log.append(appends) }
        var results = (stored.value ?? []).makeIterator()
        var staysOpen = true
        for (request, (acks, topics)) in zip(requests, parsed) {
            let outcomes = items(of: topics).map { item in
                let result = item.failure == nil ? results.next() : nil
                return (
                    result: result ?? PartitionResult(),
                    refusal: item.failure ?? stored.failure ?? result?.error.map(Refusal.init)
                )
            }
            request.writeTopics(topics, outcomes) { [version = request.version] output, outcome in
                output.code(outcome.refusal)
                output.int64(outcome.result.offset)
                output.int64(-1)
                if version >= 5 { output.int64(outcome.result.start) }
                if version >= 8 {
                    output.int32(0)
                    output.string(outcome.refusal?.message)
                }
            }
            request.writeThrottle()
            guard acks == 0 else { continue }
            request.output.written = []
            staysOpen = staysOpen && outcomes.allSatisfy { $0.refusal == nil }
        }
        return staysOpen
    }

    private static func check(_ bytes: [UInt8], for partition: PartitionName, acks: Int, isTransactional: Bool)
        -> Result<Append, Refusal>
    {
        guard (-1...1).contains(acks) else {
            return .failure(Refusal(.invalidRequiredAcks, "Set acks to all, 1 or 0."))
        }
        do {
            let batch = try RecordBatch(bytes)
            guard !isTransactional, !batch.isTransactional else { return .failure(.noTransactions) }
            return .success(Append(try batch.checked(), to: partition))
        } catch {
            return .failure(Refusal(error))
        }
    }

    func initProducer(_ request: Request) async throws {
        let isTransactional = try request.input.optionalString() != nil
        let producer = isTransactional ? .failure(.noTransactions) : try await attempt { try await log.newProducer() }
        request.writeThrottle()
        request.output.code(producer.failure)
        request.output.int64(producer.value ?? -1)
        request.output.int16(producer.value == nil ? -1 : 0)
    }

    func fetch(_ request: Request) async throws {
        let version = request.version
        _ = try request.input.int32()
        let wait = try request.input.int32()
        let wantedMin = try request.input.int32()
        let wantedMax = try request.input.int32()
        let bytesMax = min(wantedMax, broker.connections.responseBytesMax)
        let bytesMin = min(wantedMin, max(1, bytesMax / 2))
        // The isolation level does not matter without transactions, and the response declines a fetch session.
        _ = try request.input.take(version >= 7 ? 9 : 1)
        let topics = try request.readTopics { input, partition in
            if version >= 9 { _ = try input.int32() }
            let offset = try input.int64()
            if version >= 5 { _ = try input.int64() }
            return Fetch(partition, from: offset, bytesMax: try input.int32())
        }
        let fetches = items(of: topics)
        let results = try await broker.arrivals.watching(fetches.map(\.partition), milliseconds: min(wait, 30_000)) {
            arrivals in
            var results = try await log.fetch(fetches, bytesMax: bytesMax)
            while results.reduce(0, { $0 + $1.bytes.count }) < bytesMin, results.allSatisfy({ $0.error == nil }),
                await arrivals.next() != nil
            {
                // A client that waits for many bytes must not cause a query for each record.
                if results.contains(where: { !$0.bytes.isEmpty }) { try await Task.sleep(for: .milliseconds(10)) }
                results = try await log.reading(.local).fetch(fetches, bytesMax: bytesMax)
            }
            return results
        }
        request.writeThrottle()
        if version >= 7 {
            request.output.code(nil)
            request.output.int32(0)
        }
        request.writeTopics(topics, results) { output, result in
            output.code(of: result)
            for _ in 0..<2 { output.int64(result.end) }
            if version >= 5 { output.int64(result.start) }
            output.int32(0)
            if version >= 11 { output.int32(-1) }
            output.bytes(result.bytes)
        }
    }

    func listOffsets(_ request: Request) async throws {
        let version = request.version
        _ = try request.input.take(version >= 2 ? 5 : 4)
        let topics = try request.readTopics { input, partition in
            if version >= 4 { _ = try input.int32() }
            return (partition: partition, time: try input.int64())
        }
        let asked = items(of: topics)
        let results = try await log.search(asked.map(\.partition), times: asked.map(\.time))
        request.writeThrottle(since: 2)
        request.writeTopics(topics, zip(asked.map(\.time), results)) { output, pair in
            let (time, result) = pair
            output.code(of: result)
            output.int64(result.time)
            output.int64(time == -1 ? result.end : time == -2 ? result.start : result.offset)
            if version >= 4 { output.int32(-1) }
        }
    }

    func deleteRecords(_ request: Request) async throws {
        let topics = try request.readTopics { Position($1, offset: try $0.int64()) }
        let results = try await log.removeRecords(before: items(of: topics))
        request.writeThrottle()
        request.writeTopics(topics, results) { output, result in
            output.int64(result.start)
            output.code(of: result)
        }
    }
}
