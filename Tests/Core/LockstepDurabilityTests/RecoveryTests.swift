import Distributed
import Foundation
import LockstepCoreTesting
import LockstepLog
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite(.timeLimit(.minutes(2)))
struct RecoveryTests {
    @Test(
        "Every answered update survives repeated crashes of all members",
        arguments: [GroupOptions.Execution.inline, .dedicatedThread])
    func allCrash(execution: GroupOptions.Execution) async throws {
        var options = DurableCluster.options
        options.execution = execution
        try await DurableCluster.with { cluster in
            for round in 0..<3 {
                let diaries = try await cluster.startDiary(on: "abc", options: options)
                for diary in diaries { #expect(try await diary.all() == Array(0..<round * 30)) }
                for number in round * 30..<round * 30 + 30 { try await diaries[number % 3].add(number) }
                await cluster.crash()
            }
        }
    }

    @Test("A group that shrinks restarts with the updates of the last member to leave")
    func allLeave() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            var last: Diary.Handle?
            for node in nodes {
                last = try await node.host("diary", options: DurableCluster.shrinking) { Diary(actorSystem: $0) }
            }
            for (number, node) in nodes.enumerated() {
                try await last?.add(number)
                await node.leave()
            }
            for diary in try await cluster.startDiary(on: "abc") { #expect(try await diary.all() == [0, 1, 2]) }
        }
    }

    @Test("Identifiers of a restarted cluster differ from the earlier ones")
    func identifiers() async throws {
        try await DurableCluster.with { cluster in
            let first = try await cluster.startDiary(on: "a")[0].draw()
            await cluster.crash()
            #expect(try await cluster.startDiary(on: "a")[0].draw() != first)
        }
    }

    @Test("A member that comes back gets the entries that it missed, and no snapshot")
    func oneComesBack() async throws {
        try await DurableCluster.with { cluster in
            let diaries = try await cluster.startDiary(on: "abc")
            try await diaries[0].add(0..<100)
            await cluster.crash("c")
            let before = try cluster.history(at: "c")
            try await diaries[0].add(100..<150)
            #expect(try await cluster.startDiary(on: "c")[0].all() == Array(0..<150))
            let after = try cluster.history(at: "c")
            #expect(
                after.snapshots == before.snapshots && after.extents.first?.segment == before.extents.first?.segment)
        }
    }

    @Test("A member that missed entries that the others no longer keep gets a snapshot")
    func behindTheRetention() async throws {
        var options = DurableCluster.options
        options.snapshots.retention = .snapshots(1)
        try await DurableCluster.with { cluster in
            let diaries = try await cluster.startDiary(on: "abc", options: options)
            try await diaries[0].add(0)
            await cluster.crash("c")
            try await diaries[0].add(1..<50)
            for diary in diaries.prefix(2) { #expect(try await diary.group.takeSnapshot() == 50) }
            try await diaries[0].add(50)
            #expect(try await cluster.startDiary(on: "c", options: options)[0].all() == Array(0...50))
            #expect(try cluster.history(at: "c").snapshots.map(\.position.version) == [50])
        }
    }

    @Test("A majority recovers, and a late member catches up")
    func lateMember() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc")[0].add(0)
            await cluster.crash()
            #expect(try await cluster.startDiary(on: "bc")[0].add(1) == 2)
            #expect(try await cluster.startDiary(on: "a")[0].all() == [0, 1])
        }
    }

    @Test("Two restarted members wait for the third if it had gone on alone")
    func lastOneAlone() async throws {
        try await DurableCluster.with { cluster in
            let last = try await cluster.startDiary(on: "abc", options: DurableCluster.shrinking)[2]
            try await last.add(0)
            await cluster.crash("ab")
            try await last.add(1)
            await cluster.crash()
            let early = try await cluster.startDiary(on: "ab")[0]
            try await cluster.lines.wait(for: "waits for the data directories of c")
            #expect(await code { try await early.within(.milliseconds(20)).add(2) } == .groupSuspended)
            _ = try await cluster.startDiary(on: "c")
            #expect(try await early.all() == [0, 1])
        }
    }

    @Test("A group whose only replica dies waits for its directory while the cluster goes on")
    func onlyReplica() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc", placement: .replicas(1))[0].add(0)
            await cluster.crash("a")
            try await cluster.lines.wait(for: "waits for the data directories of a")
            #expect(try await cluster.startDiary(on: "a", placement: .replicas(1))[0].add(1) == 2)
        }
    }

    @Test(
        "Damage to the files of one member is repaired from the others",
        arguments: ["segment-", "snapshot-", "manifest-a"], [false, true])
    func damage(files prefix: String, isRemoved: Bool) async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc")[0].add(0..<20)
            await cluster.crash()
            for (file, var bytes) in try cluster.files(of: "a") where file.lastPathComponent.hasPrefix(prefix) {
                bytes[bytes.count > 1 << 20 ? 5 * 4096 + 60 : 20] ^= 1
                if isRemoved { try FileManager.default.removeItem(at: file) } else { try bytes.write(to: file) }
            }
            let repaired = try await cluster.startDiary(on: "abc")[0]
            #expect(try await repaired.add(20) == 21)
            await cluster.crash()
            // Two logs recover only if both are intact.
            #expect(try await cluster.startDiary(on: "ab")[0].all() == Array(0...20))
        }
    }

    @Test("A member that is left alone with an empty directory does not create the group anew")
    func emptyAndAlone() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc")[0].add(0)
            await cluster.crash()
            try FileManager.default.removeItem(atPath: cluster.directory(of: "c"))
            let node = try await cluster.start("abc")[2]
            await cluster.crash("ab")
            let diary = try await node.host("diary", options: DurableCluster.options) { Diary(actorSystem: $0) }
            try await cluster.lines.wait(for: "1 more of the expected nodes")
            _ = try await cluster.startDiary(on: "ab")
            #expect(try await diary.all() == [0])
        }
    }

    @Test("The last member of a group that shrinks continues without the directories of members that left together")
    func leaveTogether() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            let last = try await hostEverywhere("diary", on: nodes, options: DurableCluster.shrinking) {
                Diary(actorSystem: $0)
            }[2]
            try await last.add(0)
            await withDiscardingTaskGroup { tasks in
                for node in nodes.prefix(2) { tasks.addTask { await node.membership.handOver() } }
            }
            #expect(try await last.add(1) == 2)
            #expect(try await last.group.status().storage?.holders == ["c"])
        }
    }

    @Test("A group that needs two replicas survives the loss of the last member's disk")
    func atLeastTwo() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc", placement: .everyone(atLeast: 2))[0].add(0)
            await cluster.crash("ab")
            try await cluster.lines.wait(for: "a durable group is suspended")
            await cluster.crash()
            #expect(try await cluster.startDiary(on: "ab", placement: .everyone(atLeast: 2))[0].all() == [0])
        }
    }

    @Test("A call forwarded by an in-memory group is not taken for a duplicate after a cluster restart")
    func forwardedFromMemory() async throws {
        try await DurableCluster.with { cluster in
            for round in 0..<2 {
                let node = try await cluster.start("a")[0]
                let diary = try await node.host("diary", options: DurableCluster.options) { Diary(actorSystem: $0) }
                let source = try await node.host("source") { WakeUpCall(round, actorSystem: $0) }
                try await source.tellDiary()
                while try await source.group.status().outbox > 0 { try await Task.sleep(for: .milliseconds(1)) }
                #expect(try await diary.all() == Array(0...round))
                await cluster.crash()
            }
        }
    }

    @Test("A timer that is replayed does not begin its delay again")
    func replayedTimer() throws {
        var timers = Timers()
        let then = Timestamp(nanoseconds: 0)
        timers.set(
            .init(EncodedCall(method: 0, arguments: []), due: then + .seconds(3600)), at: .init(version: 1, index: 0),
            present: then)
        timers.plan(from: then + .seconds(3600))
        let due = timers.nextDue()
        #expect(try #require(due) <= now())
    }

    @Test("A TCP member without a majority rejoins the cluster that the restarted members form")
    func twoRestartBesideTheThird() async throws {
        let seeds = NodeAddress.free(3)
        try await DurableCluster.with { cluster in
            func start(_ names: String) async throws -> [Diary.Handle] {
                let nodes = try await cluster.start(names) {
                    $0.fabric = .tcp(.plaintext)
                    $0.seeds = seeds
                    $0.expecting = 3
                    $0.rejoin = .automatically
                    $0.listen = seeds[["a", "b", "c"].firstIndex(of: $0.name) ?? 0]
                }
                return try await hostEverywhere("diary", on: nodes, options: DurableCluster.options) {
                    Diary(actorSystem: $0)
                }
            }
            let third = try await start("abc")[2]
            try await third.add(0)
            await cluster.crash("ab")
            #expect(try await start("ab")[0].add(1) == 2)
            try await cluster.lines.wait(for: "has no majority, for a new cluster with")
            while (try? await third.all()) != [0, 1] { try await Task.sleep(for: .milliseconds(10)) }
        }
    }

    @Test("The outcome of a call from before a restart of the cluster is unknown")
    func formerCall() async throws {
        try await DurableCluster.with { cluster in
            let call = try await cluster.startDiary(on: "a")[0].pipeline.add(0)
            _ = try await call.value
            await cluster.crash()
            let diary = try await cluster.startDiary(on: "a")[0]
            try await diary.add(1)
            #expect(try await diary.group.outcome(of: #require(call.id)) == .unknown)
        }
    }

    @Test("A member with a new disk gets the state in a recovery")
    func lostDisk() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc")[0].add(0)
            await cluster.crash()
            try FileManager.default.removeItem(atPath: cluster.directory(of: "a"))
            #expect(try await cluster.startDiary(on: "abc")[0].all() == [0])
        }
    }

    @Test("A timer set before a crash runs after the restart, on the group's original initial state")
    func timer() async throws {
        try await DurableCluster.with { cluster in
            let first = try await cluster.start("a")[0].host("alarm", options: DurableCluster.options) {
                WakeUpCall(10, actorSystem: $0)
            }
            #expect(try await first.count() == 10)
            try await first.group.setRunsEffects(false)
            try await first.set()
            await cluster.crash()
            let second = try await cluster.start("a")[0].host("alarm", options: DurableCluster.options) {
                WakeUpCall(0, actorSystem: $0)
            }
            try await second.group.wait { $0.count() == 11 }
        }
    }
}

@Replicated
distributed actor WakeUpCall {
    private var rings: Int

    init(_ rings: Int, actorSystem: LockstepSystem) {
        self.actorSystem = actorSystem
        self.rings = rings
    }

    distributed func set() { timer(after: .milliseconds(1)).ring() }

    distributed func tellDiary() { call(Diary.Handle(named: "diary")).add(rings) }

    distributed func ring() { rings += 1 }

    @Query
    distributed func count() -> Int { rings }
}
