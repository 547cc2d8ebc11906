import Foundation
import LockstepCoreTesting
import LockstepLog
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("The upkeep of a data directory", .timeLimit(.minutes(2)))
struct LogUpkeepTests {
    private func options(keeping retention: GroupOptions.SnapshotPolicy.Retention) -> GroupOptions {
        var options = DurableCluster.options
        options.snapshots.retention = retention
        return options
    }

    /// Adds five numbers and takes a snapshot, three times.
    private func makeHistory(_ diaries: [Diary.Handle]) async throws {
        for round in 0..<3 {
            try await diaries[0].add(5 * round..<5 * round + 5)
            for diary in diaries { try await diary.group.takeSnapshot() }
        }
    }

    @Test("A quiet group does not keep the segments of a busy one, and the reported sizes add up to the directory")
    func quietGroup() async throws {
        try await DurableCluster.with { cluster in
            let node = try await cluster.start("a")[0]
            let diary = try await node.host("diary", options: options(keeping: .everything)) { Diary(actorSystem: $0) }
            let ledger = try await node.host("ledger", options: options(keeping: .snapshots(1))) {
                Ledger(actorSystem: $0)
            }
            for number in 0..<3 {
                try await diary.add(number)
                _ = try await ledger.store([UInt8](repeating: 1, count: 9_000_000))
            }
            try await ledger.group.takeSnapshot()
            // The manifest on the disk can be read before it is flushed, but the status follows only the durable one.
            let store = try #require(node.membership.resources.pollers.log).store
            while !store.reader(of: "diary").history.extents.allSatisfy({ $0.segment.file.hasPrefix("archive") }) {
                try await Task.sleep(for: .milliseconds(5))
            }
            #expect(try await diary.group.status().storage?.bytes ?? .max < 100_000)
            var difference = Int.max
            while abs(difference) > 100_000 {
                let report = await node.report()
                let files = (try? cluster.files(of: "a").values.map(\.count).reduce(0, +)) ?? 0
                difference = files - report.groups.compactMap(\.log?.bytes).reduce(report.disk?.spareBytes ?? 0, +)
            }
            await cluster.crash()
            let restarted = try await cluster.startDiary(on: "a", options: options(keeping: .everything))[0]
            #expect(try await restarted.all() == [0, 1, 2])
            #expect(try await restarted.at(version: 1).all() == [0])
        }
    }

    @Test("A start with a lower retention cuts the history before it writes a snapshot")
    func lowerRetention() async throws {
        try await DurableCluster.with { cluster in
            try await makeHistory(cluster.startDiary(on: "a", options: options(keeping: .everything)))
            await cluster.crash()
            let diary = try await cluster.startDiary(on: "a", options: options(keeping: .snapshots(1)))[0]
            #expect(try cluster.history(at: "a").snapshots.map(\.position.version) == [15])
            #expect(try await diary.all() == Array(0..<15))
        }
    }

    @Test("Pruning keeps the last snapshots, and refuses a running node or a damaged last snapshot")
    func prune() async throws {
        try await DurableCluster.with { cluster in
            try await makeHistory(cluster.startDiary(on: "a", options: options(keeping: .everything)))
            let disk = LocalDisk(cluster.directory(of: "a"))
            #expect(throws: LogError.locked(disk.path)) { try LogStore.prune(disk, of: nil, keepingSnapshots: 2) }
            await cluster.crash()
            let kept = try #require(try LogStore.prune(disk, of: nil, keepingSnapshots: 2).groups["diary"]).snapshots
            #expect(kept.map(\.position.version) == [10, 15])
            try disk.remove(kept[1].top.file)
            #expect(throws: LockstepError.self) { try LogStore.prune(disk, of: "diary", keepingSnapshots: 1) }
            #expect(try await cluster.startDiary(on: "a")[0].all() == Array(0..<15))
        }
    }

    @Test(
        "A member with an empty directory receives the history that its retention asks for",
        arguments: [
            (GroupOptions.SnapshotPolicy.Retention.everything, [0, 5, 10, 15]), (.snapshots(2), [10, 15]),
            (.bytes(1), [15]),
        ])
    func newMember(retention: GroupOptions.SnapshotPolicy.Retention, versions: [UInt64]) async throws {
        try await DurableCluster.with { cluster in
            try await makeHistory(cluster.startDiary(on: "abc", options: options(keeping: .everything)))
            await cluster.crash("c")
            try FileManager.default.removeItem(atPath: cluster.directory(of: "c"))
            let diary = try await cluster.startDiary(on: "c", options: options(keeping: retention))[0]
            #expect(try await diary.all() == Array(0..<15))
            #expect(try cluster.history(at: "c").snapshots.map(\.position.version) == versions)
            for version in versions[0]...15 {
                #expect(try await diary.at(version: version).all() == Array(0..<Int(version)))
            }
        }
    }

    @Test("A member takes its history from a member that has all of it", arguments: ["a", "b"])
    func prunedSource(pruned: String) async throws {
        try await DurableCluster.with { cluster in
            let options = options(keeping: .everything)
            try await makeHistory(cluster.startDiary(on: "abc", options: options))
            await cluster.crash()
            _ = try LogStore.prune(LocalDisk(cluster.directory(of: pruned)), of: nil, keepingSnapshots: 1)
            for diary in try await cluster.startDiary(on: "abc", options: options) { _ = try await diary.all() }
            await cluster.crash("c")
            try FileManager.default.removeItem(atPath: cluster.directory(of: "c"))
            let diary = try await cluster.startDiary(on: "c", options: options)[0]
            #expect(try await diary.all() == Array(0..<15))
            #expect(try await diary.at(version: 1).all() == [0])
        }
    }

    @Test("A member that has missed more than its retention keeps receives a snapshot")
    func missedMuch() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            let vaults = try await hostEverywhere("vault", on: nodes, options: options(keeping: .everything)) {
                Vault(actorSystem: $0)
            }
            try await vaults[2].count()
            await cluster.crash("c")
            for size in [20_000_000, 0] { try await vaults[0].put(Data(count: size)) }
            var version: UInt64 = 0
            for vault in vaults[..<2] { version = try await vault.group.takeSnapshot() }
            let vault = try await cluster.start("c")[0].host("vault", options: options(keeping: .snapshots(1))) {
                Vault(actorSystem: $0)
            }
            #expect(try await vault.count() == 4)
            #expect(try cluster.history(of: "vault", at: "c").snapshots.map(\.position.version) == [version])
        }
    }

    @Test("The snapshots of many groups together cost at most twice the growth of the log")
    func trigger() async throws {
        try await DurableCluster.with { cluster in
            let log = try #require(try await cluster.start("a")[0].lifecycle.incarnation.registry.pollers.log)
            let costs = [1_000_000] + Array(repeating: 50_000, count: 20) + Array(repeating: 100, count: 100)
            for cost in costs { log.replaceSnapshotCost(nil, by: cost) }
            #expect(costs.map { Double($0) / Double(log.logBytes(perSnapshotOf: $0)) }.reduce(0, +) <= 2)
            #expect(log.logBytes(perSnapshotOf: 100) < 20_000)
        }
    }

    @Test("The status and a call that times out show the progress of a load")
    func progress() async throws {
        try await DurableCluster.with { cluster in
            func host() async throws -> Turnstile.Handle {
                try await cluster.start("a")[0].host("turnstile", options: DurableCluster.options) {
                    Turnstile(actorSystem: $0)
                }
            }
            let first = try await host()
            try await first.put(Turnstile.Token(latch: cluster.name))
            try await first.group.takeSnapshot()
            await cluster.crash()
            Turnstile.Token.closedLatches.withLock { $0.append(cluster.name) }
            let second = try await host()
            defer { Latch.named(cluster.name).open() }
            while try await second.group.status().load == nil { try Task.checkCancellation() }
            let error = await #expect(throws: LockstepError.self) { try await second.within(.milliseconds(20)).count() }
            #expect(error?.message.contains(/still loading the group from its disk: \d+ %/) == true)
            var configuration = ClientConfiguration(cluster: cluster.name)
            configuration.key = cluster.configuration(of: "a", expecting: 1).key
            configuration.callTimeout = .seconds(1)
            let client = try await Client.connect(configuration)
            let refusal = await #expect(throws: LockstepError.self) {
                try await client.group(Turnstile.self, "turnstile")
            }
            #expect(refusal?.message.contains("still loading the group") == true)
            await client.close()
        }
    }
}
