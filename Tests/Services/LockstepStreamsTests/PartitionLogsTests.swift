import LockstepStorage
import Testing

@testable import LockstepStreams

@Suite("The logs of partitions")
struct PartitionLogsTests {
    @Test("The deletion of a long stream never scans again what it has removed")
    func discarding() throws {
        let id = PartitionID(stream: 1, index: 0)
        let append = Append(batch: RecordBatch.bytes(ofValue: [1]))
        var logs = PartitionLogs()
        var partition = Partition()
        for _ in 0..<15 { _ = try logs.append(append, to: id, &partition, lastEarlierProducer: 0, at: 0) }
        var budget = 10
        #expect(logs.discard(id, budget: &budget) == false)
        // This batch stands where the tombstones are, so a scan that passed them would remove it.
        partition = Partition()
        _ = try logs.append(append, to: id, &partition, lastEarlierProducer: 0, at: 0)
        budget = 10
        #expect(logs.discard(id, budget: &budget) == true)
        #expect(logs.batches.summaries.map(\.key.end) == [1])
    }

    /// Appends the first batch of a Kafka producer, and returns its offset.
    private func write(as number: Int, to logs: inout PartitionLogs, _ partition: inout Partition, at now: Int) throws
        -> Int
    {
        var batch = RecordBatch.bytes(ofValue: [1])
        // The producer's number, and then its epoch and the first sequence number.
        batch.overwrite(43..<51, with: number)
        batch.overwrite(51..<57, with: 0)
        return try logs.append(
            Append(batch: batch), to: PartitionID(stream: 1, index: 0), &partition, lastEarlierProducer: 0, at: now
        ).offset
    }

    @Test("A producer is forgotten by its age alone, and a named producer only after its last record")
    func forgetting() throws {
        let id = PartitionID(stream: 1, index: 0)
        let named = Append(batch: RecordBatch.bytes(ofValue: [1]), id: WriteID(producer: "till", sequence: 1))
        var logs = PartitionLogs()
        var partition = Partition()
        _ = try logs.append(named, to: id, &partition, lastEarlierProducer: 0, at: 0)
        for number in 1...200 {
            _ = try write(as: number, to: &logs, &partition, at: number <= 100 ? 0 : LogLimits.idleTimeMax)
        }
        for number in 1...200 {
            #expect(try write(as: number, to: &logs, &partition, at: LogLimits.idleTimeMax) == number)
        }

        for number in 201...300 { _ = try write(as: number, to: &logs, &partition, at: LogLimits.idleTimeMax + 1) }
        #expect(logs.producers.keys.map(\.number) == [nil] + Array(101...300))
        partition.start = 1
        for number in 301...400 { _ = try write(as: number, to: &logs, &partition, at: LogLimits.idleTimeMax + 1) }
        #expect(logs.producers.keys.map(\.number) == Array(101...400))
    }

    @Test("A batch that arrives after the marker of its transaction does not open that transaction again")
    func lateBatch() throws {
        let id = PartitionID(stream: 1, index: 0)
        let producer = ProducerEpoch(id: 1, epoch: 0)
        let append = Append(
            batch: RecordBatch.bytes(of: [RawRecord(key: nil, value: [])], inTransactionOf: producer), transaction: 5)
        var logs = PartitionLogs()
        var partition = Partition()
        logs.write(Marker(transaction: 5, producer: producer, isCommit: false), to: id, &partition, at: 0)
        #expect(throws: StreamError.self) { try logs.append(append, to: id, &partition, lastEarlierProducer: 0, at: 0) }
        #expect(partition.end == 0 && partition.transactions.isEmpty)
    }
}
