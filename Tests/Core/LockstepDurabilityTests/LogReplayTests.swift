import Distributed
import Foundation
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// Has one update that differs on each replica.
@Replicated
distributed actor UnsteadyCounter {
    private var count = 0
    private var noise: UInt64 = 0

    private static func outside() -> UInt64 { randomNumber() }

    distributed func step() { count += 1 }

    distributed func stumble() { noise = Self.outside() }
}

@Suite(.timeLimit(.minutes(2)))
struct LogReplayTests {
    @Test("A replay reaches the state that the members had, and changes no file")
    func sameState() async throws {
        try await DurableCluster.with { cluster in
            let diaries = try await cluster.startDiary(on: "ab")
            var hashes: [UInt64] = []
            for number in 1...5 {
                try await diaries[0].add(number)
                hashes.append(try await diaries[0].group.stateHash())
                if number.isMultiple(of: 2) { try await diaries[1].group.takeSnapshot() }
            }
            await cluster.crash()
            let files = try cluster.files(of: "a")
            func replay(until: UInt64?) async throws -> LogReplay.Report {
                try await LogReplay(of: "diary", in: ["a", "b"].map(cluster.directory), until: until).run {
                    Diary(actorSystem: $0)
                }
            }
            let whole = try await replay(until: nil)
            let part = try await replay(until: 3)
            #expect(whole == LogReplay.Report(version: 5, stateHashes: [hashes[4], hashes[4]], difference: nil))
            #expect(part == LogReplay.Report(version: 3, stateHashes: [hashes[2], hashes[2]], difference: nil))
            #expect(await code { _ = try await replay(until: 1) } == .historyUnavailable)
            #expect(await code { _ = try await replay(until: 6) } == .historyUnavailable)
            #expect(try cluster.files(of: "a") == files)
        }
    }

    /// Runs a test on a directory whose third of five updates is not deterministic.
    private func withUnsteadyLog(_ body: (String) async throws -> Void) async throws {
        try await DurableCluster.with { cluster in
            let counter = try await cluster.start("a")[0].host("counter", options: DurableCluster.options) {
                UnsteadyCounter(actorSystem: $0)
            }
            for version in 1...5 { if version == 3 { try await counter.stumble() } else { try await counter.step() } }
            try await counter.group.takeSnapshot()
            await cluster.crash()
            try await body(cluster.directory(of: "a"))
        }
    }

    @Test("A replay names the first update after which two replicas differ")
    func firstDifference() async throws {
        try await withUnsteadyLog { directory in
            var replay = LogReplay(of: "counter", in: [directory, directory])
            let exact = try await replay.run { UnsteadyCounter(actorSystem: $0) }.difference
            #expect(
                exact?.description
                    == "The replica of \"\(directory)\" differs in \"noise\" since version 3, a call of \"stumble()\".")
            replay.comparisonInterval = 2
            let rough = try await replay.run { UnsteadyCounter(actorSystem: $0) }.difference
            #expect(rough?.versions == 3...4)
        }
    }

    @Test("A replay finds the snapshot of a member that had another state")
    func snapshotDiffers() async throws {
        try await withUnsteadyLog { directory in
            let report = try await LogReplay(of: "counter", in: [directory]).run { UnsteadyCounter(actorSystem: $0) }
            let expected = LogReplay.Difference(
                directory: directory, isSnapshot: true, versions: 1...5, method: nil, properties: ["noise"])
            #expect(report.difference == expected)
        }
    }

    @Test("A replay refuses another actor, and a group that the directory lacks")
    func refusals() async throws {
        try await withUnsteadyLog { directory in
            for (group, expected) in [("counter", LockstepError.Code.schemaMismatch), ("diary", .invalidConfiguration)]
            {
                let found = await code {
                    _ = try await LogReplay(of: GroupID(group), in: [directory]).run { Diary(actorSystem: $0) }
                }
                #expect(found == expected)
            }
        }
    }
}
