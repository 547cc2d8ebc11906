import Lockstep
import LockstepTesting
import Testing

@testable import LockstepStreams

@Suite("Transactions of streams", .timeLimit(.minutes(2)))
struct TransactionTests {
    private struct Abort: Error {}

    private func write(_ value: Int, to stream: RecordStream<Int>, in transaction: StreamTransaction) async throws {
        _ = try await transaction.write([(stream.topic[0], [RawRecord(key: "k", value: Array("\(value)".utf8))])])
    }

    @Test("Readers of two shards get a transaction when its commit returns, and never get an aborted transaction")
    func visibility() async throws {
        try await withCluster(of: 2) { nodes in
            let streams = try await hostStreams(on: nodes, shards: 2, replicas: 1)[0]
            let both: [RecordStream<Int>] = [try await streams.stream("a"), try await streams.stream("b")]
            await #expect(throws: Abort.self) {
                try await streams.withTransaction { transaction in
                    for stream in both { try await write(1, to: stream, in: transaction) }
                    throw Abort()
                }
            }
            try await streams.withTransaction { transaction in
                for stream in both {
                    try await write(2, to: stream, in: transaction)
                    try await stream.append(3)
                    #expect(try await stream.all() == [])
                }
            }
            for stream in both { #expect(try await stream.all() == ["2 2", "3 3"]) }
            try await streams.expectInvariants()
        }
    }

    @Test("An abandoned transaction ends by its timeout, and cannot commit afterwards")
    func timeout() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self)
            await #expect(throws: StreamError.fencedProducer) {
                try await streams.withTransaction(timeout: .seconds(2)) { transaction in
                    try await write(1, to: stream, in: transaction)
                    try await stream.append(2)
                    #expect(try await stream.first(1) == ["1 2"])
                }
            }
        }
    }

    @Test("A marker pushes no record out of the retention, and a transaction whose topic was deleted cannot commit")
    func retentionAndDeletion() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self, retention: Retention(records: 1, bytes: 1))
            try await streams.withTransaction { try await $0.append(1, to: stream) }
            #expect(try await stream.all() == ["0 1"])
            await #expect(throws: StreamError.invalidTransaction("its topic \"a\" was deleted")) {
                try await streams.withTransaction { transaction in
                    try await write(2, to: stream, in: transaction)
                    try await streams.delete("a")
                }
            }
        }
    }

    @Test("A transformation outlasts an aborted transaction of its own, and passes those of its source")
    func transformationAfterAborts() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self)
            try await stream.append(1)
            let job = Task<Void, any Error> {
                var isFirst = true
                try await stream.transform(in: "g") { _, _ in
                    if exchange(&isFirst, with: false) {
                        try await streams.coordinator.abort(streams.coordinator.overview(at: 0).transactions[0].number)
                    }
                }
            }
            defer { job.cancel() }
            try await eventually { try await stream.positions(of: "g") == [0: 1] }
            await #expect(throws: Abort.self) {
                try await streams.withTransaction { transaction in
                    try await write(2, to: stream, in: transaction)
                    throw Abort()
                }
            }
            try await eventually { try await stream.positions(of: "g") == [0: 3] }
        }
    }

    @Test("The positions of a transaction are pending until its commit, and a later plain commit wins")
    func positions() async throws {
        try await withCluster(of: 1) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self, partitions: 2)
            try await streams.withTransaction { transaction in
                try await transaction.setPositions([0: 5, 1: 5], in: stream.topic, as: .outsider)
                #expect(try await streams.committed(by: "g", in: nil).pending.count == 2)
                try await streams.commit([(stream.topic[1], 3, "")], as: .outsider)
            }
            #expect(try await stream.positions(of: "g") == [0: 5, 1: 3])
        }
    }

    @Test("A transformation writes each result once, while its task fails and the partitions move")
    func transformation() async throws {
        try await withCluster(of: 2) { nodes in
            let streams = try await hostStreams(on: nodes)[1]
            let source = try await streams.stream("a", of: Int.self, partitions: 3)
            let target = try await streams.stream("b", of: Int.self, partitions: 3)
            let job = Task {
                var failed = Set<Int>()
                while true {
                    do {
                        try await source.transform(in: "g") { event, transaction in
                            guard case .record(let record) = event else { return }
                            try await write(record.value, to: target, in: transaction)
                            if record.value % 10 == 0, failed.insert(record.value).inserted { throw Abort() }
                        }
                    } catch is Abort {}
                }
            }
            defer { job.cancel() }
            var count = 0
            for shards in [3, 1, 2] {
                try await streams.resize(toShards: shards)
                try await eventually {
                    try await source.append(count)
                    count += 1
                    return try await streams.allTopics().allSatisfy { $0.misplaced(among: shards).isEmpty }
                }
            }
            try await eventually { try await source.positions(of: "g").values.reduce(0, +) == count }
            #expect(try await target.all().compactMap { Int($0.split(separator: " ")[1]) }.sorted() == Array(0..<count))
            try await streams.expectInvariants()
        }
    }

    @Test(
        "The compaction keeps the last committed value of each key at its offset, and removes a tombstone later",
        arguments: Codec.allCases)
    func compaction(codec: Codec) async throws {
        try await withCluster(of: 2) { nodes in
            let streams = try await hostStreams(on: nodes)[0]
            let stream = try await streams.stream("a", of: Int.self, retention: .compacted)
            try await stream.configure(["compression.type": "\(codec)"])
            try await stream.append(contentsOf: [("k", 0), ("k", 1), ("gone", 2), ("other", 3)])
            await #expect(throws: Abort.self) {
                try await streams.withTransaction { transaction in
                    try await write(4, to: stream, in: transaction)
                    throw Abort()
                }
            }
            try await stream.delete(key: "gone")
            await #expect(throws: StreamError.self) { try await stream.append(7) }
            try await stream.configure(["max.compaction.lag.ms": "1"])
            try await eventually {
                try await streams.stream("a", of: Int?.self).all() == ["1 Optional(1)", "3 Optional(3)", "6 nil"]
            }
            try await stream.configure(["delete.retention.ms": "1"])
            try await stream.append(7, key: "last")
            try await eventually { try await stream.all() == ["1 1", "3 3", "7 7"] }
            try await streams.expectInvariants()
        }
    }
}
