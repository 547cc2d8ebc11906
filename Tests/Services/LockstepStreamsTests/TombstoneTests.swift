@_spi(Services) import Lockstep
import LockstepTesting
import Testing

@testable import LockstepStreams

@Suite("Tombstones and slow readers", .timeLimit(.minutes(2)))
struct TombstoneTests {
    @Test("A tombstone outlasts its time until the slowest consumer group has read it")
    func tombstoneWaitsForGroups() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int?.self, retention: .compacted)
            func commit(_ offset: Int, in group: String) async throws {
                _ = try await streams.commit(
                    [(stream.topic[0], offset, "")], as: .init(group: group, member: "", generation: -1))
            }
            try await stream.append(0, key: "gone")
            try await commit(100, in: "ahead")
            try await commit(-1, in: "none")
            try await commit(1, in: "slow")
            try await expectTombstoneToStay(in: stream)
            // The group need not have read the records after the tombstone, which might be aborted.
            try await commit(2, in: "slow")
            try await eventually { try await stream.all() == ["4 Optional(4)"] }
        }
    }

    @Test("The last batch stays whole, and is compacted when another batch follows")
    func lastBatch() async throws {
        try await withCluster(of: 1) { nodes in
            let stream = try await hostStreams(on: nodes)[0].stream("a", of: Int?.self, retention: .compacted)
            try await stream.append(0, key: "gone")
            let records = [RawRecord(key: "gone", value: Array("1".utf8)), RawRecord(key: "gone", value: nil)]
            _ = try await stream.streams.append(
                [Append(batch: stream.topic.batch(of: records))], to: [stream.topic[0]])[0].get()
            try await stream.configure(["max.compaction.lag.ms": "1", "delete.retention.ms": "1"])
            try await eventually { try await stream.all() == ["1 Optional(1)", "2 nil"] }
            // A pass removes records in one update, and records its end in the next.
            var cleaning: Partition.Cleaning?
            try await eventually {
                cleaning = try await stream.streams.offsets(of: [stream.topic[0]])[0].get().cleaning
                return cleaning.map { $0.end > 0 } == true
            }
            #expect(cleaning?.end == 1 && cleaning?.tombstones == nil, "no later pass is due")
            try await stream.append(3, key: "other")
            try await eventually { try await stream.all() == ["3 Optional(3)"] }
        }
    }

    @Test("A group that commits its first position after a pass has begun still gets the tombstone")
    func firstPositionDuringPass() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int?.self, retention: .compacted)
            try await stream.append(0, key: "gone")
            try await stream.delete(key: "gone")
            try await stream.append(2, key: "other")
            try await stream.configure(["max.compaction.lag.ms": "1"])
            try await eventually {
                try await streams.offsets(of: [stream.topic[0]])[0].get().cleaning?.tombstones != nil
            }

            let topic = try await streams.topic("a")
            let shard = try await streams.router.shard(0)
            let partition = try await shard.survey(from: 0).partitions[0]
            var expiry = TombstoneExpiry(asking: streams.coordinator)
            let end = try #require(
                try await expiry.endOfExpiredTombstones(in: topic[0], partition, lifetime: 0, at: .max))
            var cleaner = Cleaner(of: topic, 0, partition, in: shard, removingTombstonesBefore: end)
            try await streams.commit([(topic[0], 1, "")], as: .init(group: "g", member: "", generation: -1))
            await #expect(throws: Retry.self) { try await cleaner.run() }
            #expect(try await stream.all() == ["1 nil", "2 Optional(2)"])
        }
    }

    @Test("A tombstone outlasts its time while an actor has yet to get it")
    func tombstoneWaitsForActors() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int?.self, retention: .compacted)
            try await stream.append(0, key: "gone")
            // No member hosts the actor, so its first call stays in the outbox, and the later records wait in the stream.
            try await stream.addConsumer("ledger", through: Callback(Ledger.self, in: "ledger", method: "receive(_:)"))
            try await eventually {
                try await streams.coordinator.actor(.init(stream: stream.topic.number, name: "ledger"))?.inFlight == 1
            }
            try await expectTombstoneToStay(in: stream)
            try await stream.removeConsumer("ledger")
            try await eventually { try await stream.all() == ["4 Optional(4)"] }
        }
    }

    @Test("A reader that resumes before an expired tombstone gets one gap, and a new reader gets none")
    func resumedReader() async throws {
        try await withCluster(of: 1) { nodes in
            let stream = try await streamWithExpiredTombstone(on: nodes)
            let gap = Gap(partition: 0, offsets: 1..<1, reason: .tombstonesExpired)
            let starts: [(StreamStart, [Gap], records: [Int])] = [
                (.offsets([0: 1]), [gap], [1, 3]), (.offsets([0: 3]), [], [3]), (.offsets([0: 0]), [], [1, 3]),
                (.earliest, [], [1, 3]),
            ]
            for (start, gaps, records) in starts {
                var reader = try await stream.records(from: start).makeAsyncIterator()
                let events = try await read(&reader, upTo: 3)
                #expect(events.gaps == gaps)
                #expect(events.records == records)
            }
        }
    }

    @Test("A reader that pauses gets a gap only if it may have read the deleted value", arguments: [true, false])
    func pausedReader(hasReadValue: Bool) async throws {
        try await withCluster(of: 1) { nodes in
            let stream = try await hostStreams(on: nodes)[0].stream("a", of: String.self, retention: .compacted)
            // Each of these values takes a fetch of its own.
            for key in ["gone", "b", "c", "d"] {
                try await stream.append(String(repeating: "x", count: 200_000), key: key)
            }
            try await stream.delete(key: "gone")
            try await stream.append("last", key: "e")
            var reader = try await stream.records().makeAsyncIterator()
            if hasReadValue { _ = try await reader.next() }
            try await stream.configure(["max.compaction.lag.ms": "1"])
            try await eventually {
                let options = Fetch.Options(bytesMax: 1, isCommitted: true)
                let fetched = try await stream.streams.fetch(
                    [Fetch(from: 6, bytesMax: 1)], options, from: [stream.topic[0]])
                return try fetched[0].get().cleaning?.end == 5
            }
            _ = try await read(&reader, upTo: 1)
            try await stream.configure(["delete.retention.ms": "1"])
            try await eventually { try await stream.all().count == 4 }

            let events = try await read(&reader, upTo: 5)
            #expect(events.gaps.map(\.reason) == (hasReadValue ? [.tombstonesExpired] : []))
            #expect(events.records == [2, 3, 5])
        }
    }

    @Test("A new consumer is refused before an expired tombstone, and a consumer with a position goes on")
    func newConsumer() async throws {
        struct Reached: Error {}
        try await withCluster(of: 1) { nodes in
            let stream = try await streamWithExpiredTombstone(on: nodes)
            let start = StreamStart.offsets([0: 1])
            let callback = try Callback<StreamDelivery>(Ledger.self, in: "ledger", method: "receive(_:)")
            let refusal = StreamError.tombstonesExpired(after: 1, partition: 0)
            await #expect(throws: refusal) { try await stream.consume(in: "g", from: start) { _ in throw Reached() } }
            await #expect(throws: refusal) { try await stream.addConsumer("ledger", from: start, through: callback) }

            for start in [.earliest, start] {
                await #expect(throws: Reached.self) {
                    try await stream.consume(in: "g", from: start) { _ in throw Reached() }
                }
                try await stream.addConsumer("ledger", from: start, through: callback)
            }
        }
    }

    // A pass of the compaction can remove a tombstone between the check of a new consumer and its first fetch. The next two tests
    // begin after that removal, so they give the consumer its position without the check.

    @Test("A group gets a gap if a tombstone has expired while the group started", arguments: [true, false])
    func groupDuringCompaction(usesTransactions: Bool) async throws {
        struct First: Error, Equatable { let event: String }
        try await withCluster(of: 1) { nodes in
            let stream = try await streamWithExpiredTombstone(on: nodes)
            _ = try await stream.streams.commit(
                [(stream.topic[0], 1, "")], as: .init(group: "g", member: "", generation: -1))
            let start = StreamStart.offsets([0: 1])
            await #expect(throws: First(event: "1..<1 tombstonesExpired")) {
                if usesTransactions {
                    try await stream.transform(in: "g", from: start) { event, _ in throw First(event: event.text) }
                } else {
                    try await stream.consume(in: "g", from: start) { event in throw First(event: event.text) }
                }
            }
        }
    }

    @Test("An actor gets a gap if a tombstone has expired while the actor was added")
    func actorDuringCompaction() async throws {
        try await withCluster(of: 1) { nodes in
            let stream = try await streamWithExpiredTombstone(on: nodes)
            let ledger = try await nodes[0].host("ledger") { Ledger(actorSystem: $0) }
            let callback = try Callback<StreamDelivery>(Ledger.self, in: "ledger", method: "receive(_:)")
            try await stream.streams.coordinator.addActor(
                .init(stream: stream.topic.number, name: "ledger"), to: "a", callback, offsets: [0: 1],
                givenOffsets: [0: 1])
            let events = try await ledger.group.wait(timeout: .seconds(60)) { $0.all(after: 3) }
            #expect(events == [0: ["1..<1 tombstonesExpired", "1 1", "3 3"]])
        }
    }

    /// Returns a stream with records at the offsets 1 and 3, whose tombstone at offset 2 is gone.
    private func streamWithExpiredTombstone(on nodes: [Node]) async throws -> RecordStream<Int?> {
        let stream = try await hostStreams(on: nodes)[0].stream("a", of: Int?.self, retention: .compacted)
        try await stream.append(0, key: "gone")
        try await stream.append(1, key: "early")
        try await stream.delete(key: "gone")
        try await stream.append(3, key: "late")
        try await stream.configure(["max.compaction.lag.ms": "1", "delete.retention.ms": "1"])
        try await eventually { try await stream.all() == ["1 Optional(1)", "3 Optional(3)"] }
        return stream
    }

    /// Returns the gaps and the offsets of the records that a reader gets, up to the record at an offset.
    private func read<Value>(_ reader: inout Records<Value>.Iterator, upTo last: Int) async throws -> (
        gaps: [Gap], records: [Int]
    ) {
        var gaps: [Gap] = []
        var records: [Int] = []
        while records.last != last, let event = try await reader.next() {
            switch event {
            case .missed(let gap): gaps.append(gap)
            case .record(let record): records.append(record.id.offset)
            }
        }
        return (gaps, records)
    }

    /// Deletes the key of the stream's only record, and lets the compaction pass the tombstone after its time is up.
    private func expectTombstoneToStay(in stream: RecordStream<Int?>) async throws {
        try await stream.configure(["max.compaction.lag.ms": "1", "delete.retention.ms": "1"])
        try await stream.delete(key: "gone")
        for offset in 2...4 {
            try await stream.append(offset, key: "other")
            try await eventually { try await stream.all().count <= 2 }
        }
        #expect(try await stream.all() == ["1 nil", "4 Optional(4)"])
    }
}
