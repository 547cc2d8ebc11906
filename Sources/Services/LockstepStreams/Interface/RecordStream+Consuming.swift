import Lockstep

extension RecordStream {
    /// Reads the stream as a member of a consumer group, until the task is cancelled or `handle` throws.
    ///
    /// ```swift
    /// try await orders.consume(in: "billing") { event in
    ///     if case .record(let order) = event { try await bill(order.value) }
    /// }
    /// ```
    ///
    /// The members of a group share the partitions, and may be Swift programs or Kafka clients. The group's position passes an event
    /// after `handle` has returned. The position is committed once a second, before a rebalance, and when this method ends. If a
    /// member dies, another member therefore gets the events of its last second again, after ten seconds.
    ///
    /// If this node is excluded or loses its majority, the consumer waits until the node is back, and goes on from the committed
    /// position. It does so too if `handle` passes on the `LockstepError` of such an interruption.
    ///
    /// - Parameters:
    ///   - group: The name of the consumer group.
    ///   - start: The place at which the group begins in a partition in which it has no position.
    ///   - handle: Processes one event. A rebalance waits up to five minutes for it.
    /// - Throws: The error of `handle`, `CancellationError`, the errors of ``records(from:partitions:)``,
    ///   ``StreamError/tombstonesExpired(after:partition:)``, or ``StreamError/incompatibleMember``.
    public nonisolated(nonsending) func consume(
        in group: String, from start: StreamStart = .earliest,
        _ handle: nonisolated(nonsending) (StreamEvent<Value>) async throws -> Void
    ) async throws -> Never {
        try await participate(in: group, from: start) { reader, progress in
            while !progress.isInDoubt, let delivery = reader.take() {
                try Task.checkCancellation()
                try await handle(delivery.event())
                progress.pass(delivery)
            }
            progress.reach(reader.offsets)
        }
    }

    /// Reads the stream as ``consume(in:from:_:)`` does, and commits the group's positions together with the records that `handle` writes.
    ///
    /// ```swift
    /// try await orders.transform(in: "charging") { event, transaction in
    ///     if case .record(let order) = event { try await transaction.append(order.value.price, to: charges) }
    /// }
    /// ```
    ///
    /// Readers get the records of each event **exactly once**, whichever processes die. `handle` itself may run again for an event.
    ///
    /// - Parameters:
    ///   - group: The name of the consumer group.
    ///   - start: The place at which the group begins in a partition in which it has no position.
    ///   - timeout: The timeout of each transaction. It must be well above the time for one event.
    ///   - handle: Processes one event. The events of up to a tenth of the timeout share a transaction.
    /// - Throws: The errors of ``consume(in:from:_:)`` and of ``Streams/withTransaction(timeout:_:)``.
    public nonisolated(nonsending) func transform(
        in group: String, from start: StreamStart = .earliest, timeout: Duration = .seconds(10),
        _ handle: nonisolated(nonsending) (StreamEvent<Value>, StreamTransaction) async throws -> Void
    ) async throws -> Never {
        // A pause of this process can abort one transaction. Several aborts in a row point to an event that takes too long.
        let abortsMax = 3
        var aborts = 0
        try await participate(in: group, from: start) { reader, progress in
            let before = reader.offsets
            var next = reader.take()
            guard next != nil || reader.offsets != before else { return }
            do {
                try await streams.withTransaction(timeout: timeout) { transaction in
                    let deadline = ContinuousClock.now + timeout / 10
                    while let delivery = next {
                        try await handle(delivery.event(), transaction)
                        next = .now < deadline ? reader.take() : nil
                    }
                    try await transaction.setPositions(reader.offsets, in: topic, as: progress.membership)
                }
                aborts = 0
            } catch StreamError.fencedProducer where aborts < abortsMax {
                aborts += 1
                throw StreamError.rebalancing
            }
        }
    }

    /// A function that handles some of the events that a reader has.
    private typealias Step = nonisolated(nonsending) (inout StreamReader, ConsumerProgress) async throws -> Void

    private nonisolated(nonsending) func participate(in group: String, from start: StreamStart, _ step: Step)
        async throws -> Never
    {
        var consumer = Consumer(streams: streams, group: group, stream: name)
        let firstCount = try await presentTopic().homes.count
        do {
            while true {
                try await streams.coordinator.group.outlivingInterruptions {
                    do {
                        let (membership, partitions) = try await consumer.join()
                        let committed = try await stablePositions(of: membership, in: partitions)
                        var offsets = try await resolve(start, in: partitions)
                        try await checkHasTombstones(after: start, in: partitions.filter { committed[$0] == nil })
                        for (partition, outcome) in zip(
                            partitions, try await streams.offsets(of: partitions.map { topic[$0] }))
                        {
                            let kept = try outcome.get()
                            // All records of a partition that was added meanwhile are after the start.
                            if partition >= firstCount { offsets[partition] = kept.start }
                            // A Kafka client can commit any number. Such a position counts as none, as it does for Kafka's clients.
                            if let position = committed[partition], (0...kept.end).contains(position) {
                                offsets[partition] = position
                            }
                        }
                        try await read(from: offsets, after: start, as: membership, step)
                    } catch StreamError.rebalancing, StreamError.staleGeneration, StreamError.unknownMember {
                        // The member joins again.
                    }
                }
            }
        } catch {
            // In a task of its own, because this task may be cancelled.
            await Task { [consumer] in await consumer.leave() }.value
            throw error
        }
    }

    /// Returns the positions of a group when no transaction can change them. The timeout of such a transaction ends the wait.
    private func stablePositions(of membership: Streams.Membership, in partitions: [Int]) async throws -> [Int: Int] {
        var backoff = Backoff(timeout: .milliseconds(2 * LogLimits.transactionTimeouts.upperBound))
        while true {
            let (positions, pending) = try await streams.committed(by: membership.group, in: [name])
            if pending.isDisjoint(with: partitions.map { PartitionName(name, $0) }) {
                return Dictionary(positions.map { ($0.partition.index, $0.offset) }) { $1 }
            }
            try await streams.heartbeat(membership)
            try await backoff.wait(for: "the transaction of an earlier member")
        }
    }

    /// Handles events until the member has to join again.
    private nonisolated(nonsending) func read(
        from offsets: [Int: Int], after start: StreamStart, as membership: Streams.Membership, _ step: Step
    ) async throws {
        let progress = ConsumerProgress(membership, of: topic, in: streams, offsets: offsets)
        var reader = StreamReader(
            of: topic, in: streams, from: offsets, takesNewPartitions: false,
            reporting: start.givenOffsets.map(MissedTombstones.init(resumingAt:)))
        var failure: (any Error)?
        guard try await progress.report() else { return }
        let heartbeats = Task { await progress.reportRegularly() }
        do {
            while true {
                try Task.checkCancellation()
                if progress.isInDoubt, try await !progress.report() { break }
                try await reader.advance(waitingAtMost: ConsumerProgress.reportInterval / 2)
                try await step(&reader, progress)
            }
        } catch {
            failure = error
        }
        heartbeats.cancel()
        await heartbeats.value
        // In a task of its own, because this task may be cancelled.
        // If this commit fails, the next consumer handles the last records again, as it does after a crash.
        await Task { _ = try? await progress.report() }.value
        if let failure { throw failure }
    }
}
