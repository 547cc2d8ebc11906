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
