import LockstepCoreTesting
import LockstepLog
import LockstepSimulation
import Logging
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("The cost of many durable groups", .serialized, .timeLimit(.minutes(2)))
struct ManyGroupsCostTests {
    private static let options: GroupOptions = {
        var options = DurableCluster.options
        options.ringBytes = 4096
        return options
    }()

    @discardableResult
    private func host(_ number: Int, on node: Node) async throws -> Diary.Handle {
        try await node.host(GroupID("g\(number)"), options: Self.options) { Diary(actorSystem: $0) }
    }

    /// Hosts groups on some nodes, and adds an entry to each group before it hosts the next.
    @discardableResult
    private func hostAndCall(_ count: Int, on nodes: [Node]) async throws -> [Diary.Handle] {
        var diaries: [Diary.Handle] = []
        for number in 0..<count {
            for node in nodes.dropFirst() { try await host(number, on: node) }
            let diary = try await host(number, on: nodes[0])
            try await diary.add(number)
            diaries.append(diary)
        }
        return diaries
    }

    /// Returns the revision of a directory's manifest. Each revision takes two syncs.
    private func manifestWrites(in directory: String) throws -> Int64 {
        let file = try LocalDisk(directory).open("manifest-a", forWriting: false, isDirect: false)
        var revision: Int64 = 0
        _ = try withUnsafeMutableBytes(of: &revision) { try file.read(into: $0, at: 24) }
        return revision
    }

    private func waitUntilActive(_ count: Int, on node: Node) async throws {
        while await node.groupStates().count(where: { $0 == .active }) < count {
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    @Test("Groups are created and recover one after the other without a view change", arguments: [3, 24])
    func creation(count: Int) async throws {
        try await DurableCluster.with { cluster in
            for start: UInt64 in 1...2 {
                let nodes = try await cluster.start("abc")
                let first = try await nodes[0].wait(forMembers: 3).number
                try await hostAndCall(count, on: nodes)
                #expect(nodes[0].membership.view.number == first)
                await cluster.crash()
                // Each start has logged one view and one update.
                #expect(try cluster.history(of: "g0", at: "a").end.index == 2 * start)
            }
        }
    }

    @Test(
        "A restarted node that hosts its groups one by one costs three views and three entries a group",
        arguments: [3, 24])
    func restart(count: Int) async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            let diaries = try await hostAndCall(count, on: nodes)
            await cluster.crash("c")
            for diary in diaries { try await diary.add(-1) }
            let view = nodes[0].membership.view.number
            let entries = try cluster.history(of: "g0", at: "a").end.index

            let returned = try await cluster.start("c") { $0.expecting = 3 }[0]
            let writes = try manifestWrites(in: cluster.directory(of: "c"))
            let start = now()
            for number in 0..<count - 1 { try await host(number, on: returned) }
            // The votes that the node learns while it hosts its groups share one write a second.
            let hostingWrites = try manifestWrites(in: cluster.directory(of: "c")) - writes
            #expect(hostingWrites <= (now() - start) / 1_000_000_000)
            try await host(count - 1, on: returned)
            try await waitUntilActive(count, on: returned)
            #expect(returned.membership.view.number <= view + 3)
            await cluster.crash()
            let history = try cluster.history(of: "g0", at: "c")
            #expect(history.end.index == entries + 3)
            #expect(history.stored.vote.sets.last?.holders.count == 3)
        }
    }

    @Test("A directory that was just opened has no garbage for which the waiting votes would be written early")
    func noEarlyGarbage() throws {
        let disk = SimulatedDisk(SimulatedDirectory("/log", random: SharedRandom(SeededRandom(seed: 1))))
        let former = try LogStore.open(
            disk, .create(Manifest(owner: LogOwner(cluster: "test", node: "a"), identity: 1)))
        try former.apply([])
        former.close()
        #expect(try !LogStore.open(disk, .write).hasGarbage(countingSpares: false))
    }

    @Test("An excluded node returns in three views", arguments: [3, 36])
    func exclusion(count: Int) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let nodes = try cluster.names.map { try cluster[$0] }
            let diaries = try await hostAndCall(count, on: nodes)
            try await cluster.partition(["c"])
            for diary in diaries { try await diary.add(-1) }
            let view = nodes[0].membership.view.number
            try await cluster.heal()
            try await waitUntilActive(count, on: nodes[2])
            #expect(nodes[2].membership.view.number <= view + 3)
        }
    }

    @Test("A restarted node gets an answer from a group although it does not host the other groups yet")
    func callBetween() async throws {
        try await DurableCluster.with { cluster in
            try await hostAndCall(3, on: cluster.start("abc"))
            await cluster.crash("c")
            let returned = try await cluster.start("c") { $0.expecting = 3 }
            let diaries = try await hostAndCall(2, on: returned)
            #expect(try await diaries[1].all() == [1, 1])
        }
    }

    @Test(
        "The entries and the votes of all groups take three syncs, and each vote follows its entry", arguments: [3, 24])
    func sharedWrites(count: Int) async throws {
        let process = SimulatedDisk.Process()
        let syncs = Mutex(0)
        process.willAccess = { isSync in if isSync { syncs.withLock { $0 += 1 } } }
        let disk = SimulatedDisk(SimulatedDirectory("/log", random: SharedRandom(SeededRandom(seed: 1))), in: process)
        let configuration = NodeConfiguration(cluster: "test", name: "a", expecting: 1)
        let node = try await NodeLog.open(disk, for: configuration, segmentBytes: 1 << 18, logger: LogLines().logger)
        let names = (0..<count).map { "g\($0)" }
        try node.store.apply(names.map { ($0, { @Sendable _ in }) })
        // The first batch begins a segment.
        try node.store.append([(names[0], LogRecord(marking: 0))])
        let sessions = try names.map { name in
            let log = try GroupLog(
                GroupID(name), Diary.schema, build: 0, Self.options.snapshots, in: node, decode: { _ in })
            return log.beginSession {}
        }
        syncs.withLock { $0 = 0 }
        try node.start()
        node.gather {
            for session in sessions {
                var record = LogRecord(after: LogPosition(), term: 7)
                [UInt8(1)].withUnsafeBytes { record.append(LogEntry(.update, sender: 0, time: 0, payload: $0)) }
                session.append(record)
                let vote: @Sendable (inout GroupHistory) -> Void = { $0.stored.vote.term = $0.end.term }
                node.apply((session.log.group.name, vote))
            }
        }
        await node.close()
        let total = syncs.withLock { $0 }
        #expect(total == 3)
        #expect(node.store.manifest.groups.values.allSatisfy { $0.stored.vote.term == 7 })
        for session in sessions { session.log.endSession() }
    }
}
