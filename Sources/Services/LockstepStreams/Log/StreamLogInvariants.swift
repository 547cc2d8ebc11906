import Lockstep
import LockstepCollections
import LockstepStorage

/// A copy of the state of a ``StreamLog``, with the rules that the state obeys after every update.
struct StreamLogInvariants {
    var streams = ReplicatedSortedMap<String, StreamDescription>()
    var partitions = ReplicatedMap<PartitionID, Partition>()
    var batches = StoredMap<BatchKey, StoredBatch>()
    var producers = ReplicatedMap<ProducerKey, Producer>()
    var groups = ReplicatedSortedMap<String, ConsumerGroup>()
    var positions = ReplicatedSortedMap<PositionKey, Position>()
    var actors = ReplicatedSortedMap<ActorConsumer.Key, ActorConsumer>()
    var lastCalls = ReplicatedMap<EffectID, ActorConsumer.Key>()
    var followers = ReplicatedSortedMap<Int, [SessionKey]>()
    var lastStream = 0

    /// Returns a sentence for each broken rule.
    func violations() -> [String] { checkStreams() + checkProducers() + checkGroups() + checkReaders() }

    /// Each stream has a number of its own, and exactly its partitions exist.
    private func checkStreams() -> [String] {
        var violations: [String] = []
        var numbers = Set<Int>()
        for (name, stream) in streams {
            if !numbers.insert(stream.number).inserted || stream.number > lastStream {
                violations.append("The number of the stream \"\(name)\" is taken, or will be given out again.")
            }
            for id in stream.partitions {
                let found = partitions[id].map { checkBatches(of: id, $0) } ?? ["It is missing."]
                violations += found.map { "Partition \(id.index) of \"\(name)\": \($0)" }
            }
        }
        let partitionCount = streams.reduce(0) { $0 + $1.value.partitionCount }
        if partitions.count != partitionCount {
            violations.append("The streams have \(partitionCount) partitions, but \(partitions.count) exist.")
        }
        return violations
    }

    /// The batches of a partition cover its offsets without gaps, and their sizes and times are those that the partition has noted.
    private func checkBatches(of id: PartitionID, _ partition: Partition) -> [String] {
        var violations: [String] = []
        var covered: (start: Int, end: Int)?
        var byteCount = 0
        var latestTime = Int.min
        for (key, stored) in batches[BatchKey(id, end: .min)..<BatchKey(id, end: .max)] {
            // The violation stands for the error.
            guard let batch = try? RecordBatch(stored.bytes), batch.endOffset == key.end else {
                return ["The batch that ends at \(key.end) has a wrong header."]
            }
            if let covered, covered.end != batch.baseOffset {
                violations.append("A batch ends at \(covered.end), and the next batch begins at \(batch.baseOffset).")
            }
            if stored.latestTime < max(latestTime, batch.maxTimestamp) {
                violations.append("The latest time falls at offset \(batch.baseOffset), which misleads a search.")
            }
            covered = (covered?.start ?? batch.baseOffset, key.end)
            byteCount += stored.bytes.count
            latestTime = stored.latestTime
        }
        let (start, end) = covered ?? (partition.end, partition.end)
        let isCovered = start <= partition.start && partition.start <= partition.end && partition.end == end
        if !isCovered {
            violations.append("It keeps the offsets \(partition.start)..<\(partition.end), but has \(start)..<\(end).")
        }
        if partition.byteCount != byteCount {
            violations.append("Its \(byteCount) bytes count as \(partition.byteCount).")
        }
        if partition.latestTime < latestTime { violations.append("Its latest time is before that of its last batch.") }
        return violations
    }

    /// A producer remembers only batches that were stored. Otherwise a repeated batch would be acknowledged, and be lost.
    private func checkProducers() -> [String] {
        producers.compactMap { key, producer in
            guard let partition = partitions[key.partition], let end = producer.endOffset, end > partition.end else {
                return nil
            }
            return "A producer remembers records up to \(end), in a partition that ends at \(partition.end)."
        }
    }

    /// Each group obeys its own rules, has a timer for its next deadline, and exists exactly as long as it has members or positions.
    private func checkGroups() -> [String] {
        var violations: [String] = []
        var positionCounts: [String: Int] = [:]
        for (key, _) in positions {
            positionCounts[key.group, default: 0] += 1
            if groups[key.group] == nil { violations.append("The group \"\(key.group)\" is gone, but has a position.") }
        }
        for (name, group) in groups {
            var found = group.checkInvariants()
            if group.positionCount != positionCounts[name, default: 0] {
                found.append("Its \(positionCounts[name, default: 0]) positions count as \(group.positionCount).")
            }
            if group.phase == .empty, group.positionCount <= 0 { found.append("It has no members and no positions.") }
            if let deadline = group.nextDeadline, deadline < group.alarm.time {
                found.append("No timer is set for the deadline of a member.")
            }
            violations += found.map { "Group \"\(name)\": \($0)" }
        }
        return violations
    }

    /// Actors and followers read streams that exist, and the end of some call wakes each actor that waits.
    private func checkReaders() -> [String] {
        var violations: [String] = []
        let partitionCounts = Dictionary(streams.map { ($0.value.number, $0.value.partitionCount) }) { $1 }
        for (key, actor) in actors {
            if actor.offsets.count != partitionCounts[key.stream] || actor.places.count != actor.offsets.count {
                violations.append(
                    "The actor \"\(key.name)\" does not have one offset for each partition of its stream.")
            }
            if actor.inFlight > 0, !lastCalls.contains(where: { $0.value == key }) {
                violations.append("The actor \"\(key.name)\" waits for a call that the log does not know.")
            }
        }
        for (number, _) in followers where partitionCounts[number] == nil {
            violations.append("The deleted stream \(number) has followers.")
        }
        return violations
    }
}
