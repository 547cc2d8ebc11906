@_spi(Services) import Lockstep
import LockstepTesting
import Testing

@testable import LockstepStreams

@Suite("Streams of version 0.1.0", .timeLimit(.minutes(2)))
struct ConversionTests {
    @Test("Records, producers, positions and an actor with calls on their way all outlast the conversion")
    func conversion() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let former = try await cluster["a"].host("streams", options: GroupOptions(durability: .everyMember)) {
                StreamLog(actorSystem: $0)
            }
            let partition = PartitionName("a", 0)
            _ = try await former.create("a", partitionCount: 1, Retention(records: 1000), isTrial: false)
            _ = try await former.append(
                (0..<300).map {
                    FormerAppend(
                        partition: partition, batch: RecordBatch.bytes(ofValue: Array("\($0)".utf8)),
                        id: WriteID(producer: "p", sequence: $0))
                })
            _ = try await former.commit([Position(partition, offset: 7)], as: .outsider, stream: nil)
            try await former.addActor(
                "ledger", to: "a", Callback(Ledger.self, in: "ledger", method: "note(_:)"), offsets: [0])
            try await cluster.restart()

            let streams = try await hostStreams(on: [cluster["a"]], durability: .everyMember, shards: 2)[0]
            let stream = try await streams.stream("a", of: Int.self)
            #expect(try await streams.list().map(\.retention) == [Retention(records: 1000)])
            #expect(try await stream.positions(of: "g") == [0: 7])
            #expect(try await stream.append(299, id: WriteID(producer: "p", sequence: 299)).offset == 299)
            let ledger = try await cluster.host("ledger") { Ledger(actorSystem: $0) }
            #expect(
                try await ledger["a"].group.wait(timeout: .seconds(60)) { $0.all(after: 300) } == [
                    0: (0..<300).map { "\($0) \($0)" }
                ])
            try await eventually { try !cluster["a"].begunDurableGroups.contains("streams") }
            try await stream.append(300)
            _ = try await ledger["a"].group.wait(timeout: .seconds(60)) { $0.all(after: 301) }
            try await streams.expectInvariants()
        }
    }
}
