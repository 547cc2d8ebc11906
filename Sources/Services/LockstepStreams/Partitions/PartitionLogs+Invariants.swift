import LockstepCollections
import LockstepStorage

extension PartitionLogs {
    /// Returns a sentence for each broken invariant.
    func checkInvariants() -> [String] {
        partitions.flatMap { id, partition in
            violations(of: id, partition).map { "Partition \(id.index) of \(id.stream): \($0)" }
        }
    }

    private func violations(of id: PartitionID, _ partition: Partition) -> [String] {
        var violations: [String] = []
        func require(_ condition: Bool, _ violation: @autoclosure () -> String) {
            if !condition { violations.append(violation()) }
        }
        var end: Int?
        var byteCount = 0
        var latestTime = Int.min
        for (key, stored) in batches.values[BatchKey.all(of: id, after: 0)] {
            // The violation stands for the error.
            guard let batch = try? RecordBatch(stored.bytes), batch.endOffset == key.end else {
                return ["The batch that ends at \(key.end) has a wrong header."]
            }
            let mayFollowGap =
                partition.cleaning.count > 0 || partition.phase == .arriving || batch.baseOffset <= partition.start
            let least = end ?? 0
            require(
                mayFollowGap ? batch.baseOffset >= least : batch.baseOffset == end,
                "The batch at \(batch.baseOffset) is out of place.")
            require(
                stored.latestTime >= max(latestTime, batch.isMarker ? .min : batch.maxTimestamp),
                "The latest time falls at \(key.end).")
            require(
                stored.aborted?.firstOffset == aborted[key]?.firstOffset,
                "The marker at \(key.end) is not in the index.")
            end = key.end
            byteCount += stored.bytes.count
            latestTime = stored.latestTime
        }
        require(end == partition.end || partition.start == partition.end, "No batch reaches the end \(partition.end).")
        require(byteCount == partition.byteCount, "Its \(byteCount) bytes count as \(partition.byteCount).")
        for (_, producer) in producers[ProducerKey.all(of: id)] {
            require(
                producer.endOffset.map { $0 <= partition.end } != false, "A producer remembers records beyond the end.")
        }
        return violations
    }
}
