import LockstepShards

extension Streams {
    /// The bytes that a search reads at a time.
    private static let searchedBytes = 256 << 10

    // MARK: - Writing

    nonisolated(nonsending) func append(
        _ appends: [Append], to partitions: [PartitionAddress], preparedFor revision: Int? = nil
    ) async throws -> [PartitionOutcome] {
        try await router.route(partitions, preparedFor: revision) { shard, places, targets in
            if places.contains(where: {
                router.cachedTopic(partitions[$0].topic)?.move?.index == partitions[$0].id.index
            }) {
                try await shard.checkWritable(targets, at: shard.group.presentTime.milliseconds)
            }
            return try await shard.append(places.map { appends[$0] }, to: targets)
        }
    }

    /// Stores batches, with one update in each shard.
    package nonisolated(nonsending) func produce(_ batches: [ProducedBatch]) async throws
        -> [PartitionOutcome]
    {
        let transactions = try await transactions(of: batches)
        var outcomes = [PartitionOutcome](repeating: .failure(Retry.later), count: batches.count)
        var accepted: [(place: Int, append: Append, time: Int?)] = []
        for (place, produced) in batches.enumerated() {
            do {
                let batch = try produced.checked.get()
                accepted.append(
                    (
                        place, Append(batch: batch.bytes, transaction: try transactions[place].get()?.number),
                        batch.logAppendTime
                    ))
            } catch {
                outcomes[place] = .failure(error)
            }
        }
        let stored = try await append(
            accepted.map(\.append), to: accepted.map { batches[$0.place].partition })
        for (entry, outcome) in zip(accepted, stored) {
            outcomes[entry.place] = outcome.map { result in
                var result = result
                result.time = entry.time ?? -1
                return result
            }
        }
        for case (let place, .success(let transaction?)) in transactions.enumerated() {
            try await report(outcomes[place], of: batches[place], in: transaction)
        }
        return outcomes
    }

    /// Removes the records before some offsets. The offset −1 means all records.
    package func removeRecords(before offsets: [Int], from partitions: [PartitionAddress]) async throws
        -> [PartitionOutcome]
    {
        try await router.route(partitions) { shard, places, targets in
            try await shard.removeRecords(before: places.map { offsets[$0] }, from: targets)
        }
    }

    // MARK: - Reading

    /// Reads batches. Each shard gets a share of the limit in bytes, by its number of partitions.
    package nonisolated(nonsending) func fetch(
        _ fetches: [Fetch], _ options: Fetch.Options, from partitions: [PartitionAddress],
        within timeout: Duration? = nil
    ) async throws -> [PartitionOutcome] {
        try await router.route(partitions, within: timeout) { shard, places, targets in
            var share = options
            share.bytesMax = options.bytesMax * places.count / fetches.count
            return try await shard.fetch(places.map { fetches[$0] }, share, from: targets)
        }
    }

    /// Returns the offsets, the size and the latest time of partitions.
    package func offsets(of partitions: [PartitionAddress], within timeout: Duration? = nil) async throws
        -> [PartitionOutcome]
    {
        try await router.route(partitions, within: timeout) { shard, _, targets in
            try await shard.offsets(of: targets, searching: nil)
        }
    }

    /// Returns the first record of a partition whose time is not before a time.
    package func firstRecord(of partition: PartitionAddress, notBefore time: Int, isCommitted: Bool) async throws -> (
        offset: Int, time: Int
    )? {
        var found: (offset: Int, time: Int)?
        try await scan(partition, from: time, isCommitted: isCommitted) { batch, start in
            guard batch.maxTimestamp >= time else { return true }
            try batch.forEachEntry {
                if found == nil, $0.offset >= start, $0.timestamp >= time { found = ($0.offset, $0.timestamp) }
            }
            return found == nil
        }
        return found
    }

    /// Returns a result with the producers of each partition.
    package func producers(of partitions: [PartitionAddress], within timeout: Duration) async throws
        -> [PartitionOutcome]
    {
        try await router.route(partitions, within: timeout) { shard, _, targets in
            try await shard.producers(of: targets)
        }
    }

    /// Returns the first of the records with the greatest time.
    package func latestRecord(of partition: PartitionAddress, isCommitted: Bool) async throws -> (
        offset: Int, time: Int
    )? {
        let latestEver = try await offsets(of: [partition])[0].get().time
        if let found = try await firstRecord(of: partition, notBefore: latestEver, isCommitted: isCommitted) {
            return found
        }
        var latest = (offset: -1, time: Int.min)
        try await scan(partition, from: .min, isCommitted: isCommitted) { batch, start in
            guard batch.maxTimestamp > latest.time else { return true }
            try batch.forEachEntry {
                if $0.offset >= start, $0.timestamp > latest.time { latest = ($0.offset, $0.timestamp) }
            }
            return true
        }
        return latest.offset < 0 ? nil : latest
    }

    /// Passes the batches that may have records from a time on to `body`, with the partition's start, until `body` returns false.
    private func scan(
        _ partition: PartitionAddress, from time: Int, isCommitted: Bool, _ body: (RecordBatch, Int) throws -> Bool
    ) async throws {
        try await router.retrying {
            let bounds = try await router.route([partition]) { shard, _, targets in
                try await shard.offsets(of: targets, searching: time)
            }[0].get()
            var offset = bounds.offset
            while offset < bounds.end {
                let options = Fetch.Options(bytesMax: Self.searchedBytes, isCommitted: isCommitted)
                let outcome = try await fetch([Fetch(from: offset, bytesMax: .max)], options, from: [partition])[0]
                if case .failure(StreamError.offsetOutOfRange) = outcome { throw Retry.later }
                let batches = try outcome.get().parsedBatches()
                for (batch, isVisible) in batches where isVisible {
                    guard try body(batch, bounds.start) else { return }
                }
                offset = batches.last?.batch.endOffset ?? bounds.end
            }
        }
    }
}
