import Lockstep
import Synchronization

/// Surveys a shard, and brings it in line with the coordinator after a caller has died between the two.
struct ShardKeeper {
    /// The further pause for each partition, so that the surveys of many partitions take little of a shard's time.
    private static let pausePerPartition = Duration.microseconds(300)

    let index: Int
    let streams: Streams
    let observations: NodeObservations

    func step() async throws {
        let shard = try await streams.router.shard(index)
        var next: Int? = 0
        while let first = next {
            let survey = try await shard.survey(from: first)
            observations.partitions.withLock { $0.merge(zip(survey.ids, survey.partitions)) { $1 } }
            if shard.group.isLedHere { try await reconcile(shard, survey) }
            try await Task.sleep(for: Self.pausePerPartition * survey.ids.count)
            next = survey.next
        }
        observations.surveyedShards.withLock { _ = $0.insert(index) }
    }

    /// The coordinator is read after the survey, so anything that it lacks has ended.
    private func reconcile(_ shard: StreamShard.Handle, _ survey: StreamShard.Survey) async throws {
        let topics = Dictionary(
            try await streams.router.topics(nil).values.lazy.filter { survey.revisions[$0.number] != nil }.map {
                ($0.number, $0)
            }
        ) { $1 }
        let lastStamp = try await streams.coordinator.stamp()
        let changed = topics.values.filter { topic in survey.revisions[topic.number].map { $0 < topic.revision } == true
        }
        let deleted = survey.revisions.filter { topics[$0.key] == nil && $0.value <= lastStamp }.map(\.key)
        if !changed.isEmpty { try await shard.adopt(changed, asShard: index) }
        if !deleted.isEmpty { try await shard.drop(deleted) }
        for topic in topics.values where survey.revisions[topic.number, default: 0] > topic.revision {
            if let copy = try await shard.topic(numbered: topic.number) {
                try await streams.coordinator.catchUp(with: copy)
            }
        }

        // Only backups of different moments leave a transaction that the coordinator does not know.
        guard survey.partitions.contains(where: { !$0.transactions.isEmpty }) else { return }
        let overview = try await streams.coordinator.overview(at: 0)
        let known = Set(overview.decisions + overview.transactions.map(\.number))
        for (id, partition) in zip(survey.ids, survey.partitions) {
            for orphan in partition.transactions where !known.contains(orphan.number) {
                guard let topic = topics[id.stream] else { continue }
                let marker = Marker(transaction: orphan.number, producer: orphan.producer, isCommit: false)
                try await streams.mark(Decision(marker: marker, partitions: [topic[id.index]], groups: []))
            }
        }
    }
}
