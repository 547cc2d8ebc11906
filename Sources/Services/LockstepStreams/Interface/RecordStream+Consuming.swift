import DequeModule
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
    /// - Throws: The error of `handle`, `CancellationError`, the errors of ``records(from:partitions:)``, or
    ///   ``StreamError/incompatibleMember``.
    public nonisolated(nonsending) func consume(
        in group: String, from start: StreamStart = .earliest,
        _ handle: nonisolated(nonsending) (StreamEvent<Value>) async throws -> Void
    ) async throws -> Never {
        var consumer = Consumer(log: log, group: group, stream: name)
        do {
            while true {
                try await log.group.outlivingInterruptions {
                    let (membership, partitions) = try await consumer.join()
                    let committed = try await positions(of: group)
                    var offsets = try await records(from: start, partitions: partitions).offsets
                    let kept = try await self.offsets()
                    for (partition, position) in committed where offsets[partition] != nil {
                        // A Kafka client can commit any number. Such a position counts as none, as it does for Kafka's clients.
                        if (0...kept[partition].upperBound).contains(position) { offsets[partition] = position }
                    }
                    try await read(records(from: .offsets(offsets), partitions: partitions), as: membership, handle)
                }
            }
        } catch {
            // In a task of its own, because this task may be cancelled.
            await Task { [consumer] in await consumer.leave() }.value
            throw error
        }
    }

    /// Handles events until the member has to join again.
    private nonisolated(nonsending) func read(
        _ records: Records<Value>, as membership: ConsumerGroup.Membership,
        _ handle: nonisolated(nonsending) (StreamEvent<Value>) async throws -> Void
    ) async throws {
        let progress = ConsumerProgress(log: log, membership, stream: (name, number), offsets: records.offsets)
        var iterator = records.makeAsyncIterator()
        var failure: (any Error)?
        guard try await progress.report() else { return }
        let heartbeats = Task { await progress.reportRegularly() }
        do {
            while true {
                try Task.checkCancellation()
                var generationMayBeOver = progress.isInDoubt
                if let delivery = iterator.ready.popFirst() {
                    try await handle(delivery.event())
                    progress.pass(delivery)
                } else if !generationMayBeOver {
                    generationMayBeOver = try await iterator.advance(in: membership.group)
                }
                if generationMayBeOver, try await !progress.report() { break }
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
