import Testing

@testable import LockstepStreams

@Suite("The logs of partitions")
struct PartitionLogsTests {
    @Test("The deletion of a long stream never scans again what it has removed")
    func discarding() throws {
        let id = PartitionID(stream: 1, index: 0)
        let all = id..<PartitionID(stream: 2, index: 0)
        let bytes = RecordBatch.bytes(ofValue: [1])
        let batch = try RecordBatch(bytes)
        var logs = PartitionLogs()
        var partition = Partition()
        for _ in 0..<LogLimits.removalsMax + 5 { partition = logs.append(bytes, batch, to: id, partition, at: 0) }
        #expect(logs.discardBatches(in: all) == LogLimits.removalsMax)
        // This batch stands where the tombstones are, so a scan that passed them would count it.
        _ = logs.append(bytes, batch, to: id, Partition(), at: 0)
        #expect(logs.discardBatches(in: all) == 5)
    }
}
