import DequeModule
import Lockstep
import Synchronization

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
                    let first = try await records(from: start, partitions: partitions).offsets
                    // A Kafka client can commit any number. Such a position counts as none, as it does for Kafka's clients.
                    let kept = try await self.offsets()
                    let valid = committed.filter {
                        first[$0.key] != nil && (0...kept[$0.key].upperBound).contains($0.value)
                    }
                    let offsets = first.merging(valid) { $1 }
                    try await read(records(from: .offsets(offsets), partitions: partitions), as: membership, handle)
                }
            }
        } catch {
            // If leaving fails, the group removes the member after its session timeout.
            await Task { [consumer] in try? await consumer.log.within(.seconds(5)).leave(group, member: consumer.id) }
                .value
            throw error
        }
    }

    /// Handles events until the member has to join again.
    private nonisolated(nonsending) func read(
        _ records: Records<Value>, as membership: ConsumerGroup.Membership,
        _ handle: nonisolated(nonsending) (StreamEvent<Value>) async throws -> Void
    ) async throws {
        let progress = Progress(log: log, membership, stream: (name, number), offsets: records.offsets)
        var iterator = records.makeAsyncIterator()
        var failure = nil as (any Error)?
        guard try await progress.report() else { return }
        let heartbeats = Task { await progress.reportEverySecond() }
        do {
            while true {
                try Task.checkCancellation()
                var mayBeOver = progress.isInDoubt
                if let delivery = iterator.ready.popFirst() {
                    try await handle(delivery.event())
                    progress.pass(delivery)
                } else if !mayBeOver {
                    mayBeOver = try await iterator.advance(in: membership.group)
                }
                if mayBeOver, try await !progress.report() { break }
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

/// A member of a consumer group. It uses the formats of Kafka's consumers, so that both kinds can share a group.
private struct Consumer {
    let log: StreamLog.Handle
    let group: String
    let stream: String
    var id = ""

    /// Joins the next generation, and returns the partitions of this member.
    mutating func join() async throws -> (ConsumerGroup.Membership, [Int]) {
        var subscription = ByteWriter()
        subscription.int16(0)
        subscription.array([stream]) { $0.string($1) }
        subscription.bytes([])
        let strategies = ["range", "roundrobin"].map { ConsumerGroup.Strategy($0, subscription: subscription.written) }
        while true {
            do {
                if id.isEmpty { id = try await log.newMember(for: "swift") }
                let member = ConsumerGroup.Member(
                    id: id, client: "swift", host: "", kind: "consumer", strategies: strategies, sessionTimeout: 10_000,
                    rebalanceTimeout: 300_000)
                let seen = try await log.joinAndWait(group, as: member)
                let membership = ConsumerGroup.Membership(group: group, member: id, generation: seen.generation)
                let assignment = try await log.syncAndWait(
                    membership, seen.members.first?.id == id ? assignments(in: seen) : [:])
                return (membership, try partitions(in: assignment))
            } catch StreamError.unknownMember {
                id = ""
            } catch StreamError.rebalancing, StreamError.staleGeneration {
                // Another member has come or gone meanwhile.
            }
        }
    }

    private func partitions(in assignment: [UInt8]) throws -> [Int] {
        guard !assignment.isEmpty else { return [] }
        var reader = ByteReader(assignment.dropFirst(2))
        do {
            let streams = try reader.array { (name: try $0.string(), partitions: try $0.array { try $0.int32() }) }
            return streams.filter { $0.name == stream }.flatMap(\.partitions)
        } catch {
            throw LockstepError(
                .decodingFailed,
                "The leader of the consumer group \"\(group)\" has sent an assignment in an unknown format. Give that client a group of its own.",
                cause: error)
        }
    }

    /// Deals the partitions of each stream to the members that subscribe to that stream.
    private func assignments(in group: ConsumerGroup) async throws -> [String: [UInt8]] {
        let subscriptions = group.members.map { member in
            var reader = ByteReader((member.subscription(for: group.strategy) ?? []).dropFirst(2))
            // A member whose subscription cannot be read gets no partitions, and the other members get them all.
            return (try? reader.array { try $0.string() }) ?? []
        }
        let streams = try await log.describe(Set(subscriptions.joined()).sorted())
        let readers = streams.map { stream in subscriptions.indices.filter { subscriptions[$0].contains(stream.name) } }
        return group.members.enumerated().reduce(into: [:]) { assignments, member in
            var writer = ByteWriter()
            writer.int16(0)
            writer.array(zip(streams, readers).filter { $1.contains(member.offset) }) { writer, own in
                writer.string(own.0.name)
                writer.array((0..<own.0.partitionCount).filter { own.1[$0 % own.1.count] == member.offset }) {
                    $0.int32($1)
                }
            }
            writer.bytes([])
            assignments[member.element.id] = writer.written
        }
    }
}

/// The offsets that a member has reached in one generation.
private final class Progress: Sendable {
    private let log: StreamLog.Handle
    private let membership: ConsumerGroup.Membership
    private let stream: (name: String, number: Int)
    private let state: Mutex<(offsets: [Int: Int], committed: [Int: Int], isInDoubt: Bool)>

    init(
        log: StreamLog.Handle, _ membership: ConsumerGroup.Membership, stream: (name: String, number: Int),
        offsets: [Int: Int]
    ) {
        self.log = log
        self.membership = membership
        self.stream = stream
        state = Mutex((offsets, [:], false))
    }

    /// True if the last report has failed, or has found that the generation is over.
    var isInDoubt: Bool { state.withLock { $0.isInDoubt } }

    func pass(_ delivery: StreamDelivery) {
        state.withLock { $0.offsets[delivery.partition] = delivery.offsets.upperBound }
    }

    func reportEverySecond() async {
        // A failed report sets `isInDoubt`, so the reading task reports again and gets the error. A cancellation ends the loop.
        while (try? await Task.sleep(for: .seconds(1))) != nil { _ = try? await report() }
    }

    /// Commits the offsets, and sends a heartbeat. Returns false if the member has to join again.
    func report() async throws -> Bool {
        let (offsets, committed, _) = state.withLock { $0 }
        var isCurrent = false
        defer { state.withLock { $0.isInDoubt = !isCurrent } }
        do {
            if offsets != committed {
                let positions = offsets.map { Position(PartitionName(stream.name, $0.key), offset: $0.value) }
                for result in try await log.commit(positions, as: membership, stream: stream.number) {
                    _ = try result.checked()
                }
                state.withLock { $0.committed = offsets }
            }
            try await log.heartbeat(membership)
            isCurrent = true
        } catch StreamError.rebalancing, StreamError.staleGeneration, StreamError.unknownMember {
            // The member joins again.
        }
        return isCurrent
    }
}
