import Distributed
import Foundation
import LockstepFabric
import LockstepLog
import LockstepProtocol
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

/// Encodes any number, and decodes no negative one.
private struct Natural: Codable {
    struct Negative: Error {}

    let value: Int

    init(_ value: Int) { self.value = value }

    init(from decoder: any Decoder) throws {
        value = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .value)
        if value < 0 { throw Negative() }
    }
}

private enum Picky {
    @Replicated
    distributed actor Tally {
        private var sum = 0

        distributed func add(_ number: Natural) { sum += number.value }

        distributed func addLater(_ value: Int) { timer(after: .zero).add(Natural(value)) }

        @Query distributed func total() -> Int { sum }
    }
}

extension Node {
    fileprivate func hostDiary(_ group: GroupID, options: GroupOptions = DurableCluster.options) async throws
        -> Diary.Handle
    {
        try await host(group, options: options) { Diary(actorSystem: $0) }
    }

    /// Waits until the reason why the node is not ready meets a condition.
    fileprivate func waitForReadiness(_ isAwaited: (String?) -> Bool = { $0 == nil }) async throws {
        while !isAwaited(await report().notReady) { try await Task.sleep(for: .milliseconds(50)) }
    }
}

extension DurableCluster {
    /// Starts nodes that host some groups and then run, and returns them with their handles of the first group.
    @discardableResult
    fileprivate func startRelease(on names: String, hosting groups: [GroupID]) async throws -> [(
        node: Node, diary: Diary.Handle
    )] {
        var started: [(node: Node, diary: Diary.Handle)] = []
        for node in try await start(names) {
            var diaries: [Diary.Handle] = []
            for group in groups { diaries.append(try await node.hostDiary(group)) }
            node.lifecycle.incarnation.hosting.noteRunning()
            started.append((node, diaries[0]))
        }
        return started
    }

    fileprivate func storedGroups(of node: String) throws -> [String] {
        try LogStore.open(LocalDisk(directory(of: node)), .read).manifest.groups.keys.sorted()
    }
}

@Suite("Rollouts", .timeLimit(.minutes(2)))
struct RolloutTests {
    @Test("A release that adds one group and drops another gets ready on each member, and the last old member leaves")
    func addsAndDrops() async throws {
        try await DurableCluster.with { cluster in
            var members = try await cluster.startRelease(on: "abc", hosting: ["diary", "old"])
            try await members[0].diary.add(1)
            for (place, name) in ["a", "b", "c"].enumerated() {
                await members[place].node.leave()
                members[place] = try await cluster.startRelease(on: name, hosting: ["diary", "added"])[0]
                for member in members { try await member.node.waitForReadiness() }
            }
            #expect(try await members[2].diary.add(2) == 2)
            #expect(!cluster.lines.lines.contains { $0.contains("stays until") })
            try await members[0].node.delete("old")
            for name in ["a", "b", "c"] { #expect(try cluster.storedGroups(of: name) == ["added", "diary"]) }
        }
    }

    @Test("A group that one member's release has dropped recovers on the members that still host it")
    func outageInARollout() async throws {
        try await DurableCluster.with { cluster in
            let members = try await cluster.startRelease(on: "abc", hosting: ["old", "diary"])
            try await members[0].diary.add(1)
            await members[0].node.leave()
            try await cluster.startRelease(on: "a", hosting: ["diary"])
            await cluster.crash("bc")
            #expect(try await cluster.startRelease(on: "bc", hosting: ["old", "diary"])[0].diary.add(2) == 2)
        }
    }

    @Test("A restarted member is not ready between its calls of `host`")
    func betweenTwoGroups() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startRelease(on: "abc", hosting: ["diary", "second"])[0].diary.add(1)
            await cluster.crash("c")
            let node = try await cluster.start("c")[0]
            #expect(try await node.hostDiary("diary").add(2) == 2)
            #expect(await node.report().notReady?.contains("\"second\"") == true)
            _ = try await node.hostDiary("second")
            try await node.waitForReadiness()
        }
    }

    @Test("A call or a timer whose arguments cannot be decoded does not keep a later build from loading the log")
    func rejectedCall() async throws {
        try await DurableCluster.with { cluster in
            var options = DurableCluster.options
            options.build = 1
            var tally = try await cluster.start("a")[0].host("tally", options: options) { Picky.Tally(actorSystem: $0) }
            #expect(await code { try await tally.add(Natural(-1)) } == .decodingFailed)
            try await tally.addLater(-1)
            try await tally.addLater(3)
            while try await tally.total() != 3 { try await Task.sleep(for: .milliseconds(5)) }
            await cluster.crash()
            try LogStore.allowAnyRelease(on: LocalDisk(cluster.directory(of: "a")))
            options.build = 2
            tally = try await cluster.start("a")[0].host("tally", options: options) { Picky.Tally(actorSystem: $0) }
            #expect(try await tally.total() == 3)
        }
    }

    @Test("A node answers no update into a file that was deleted or moved", arguments: [true, false])
    func deletedFiles(isMoved: Bool) async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(on: "a")[0]
            try await diary.add(1)
            if isMoved {
                try FileManager.default.moveItem(
                    atPath: cluster.directory(of: "a"), toPath: cluster.directory(of: "moved"))
            } else {
                for file in try cluster.files(of: "a").keys { try FileManager.default.removeItem(at: file) }
            }
            #expect(await code { try await diary.add(2) } != nil)
            try await cluster.lines.wait(for: "was deleted or replaced while its node ran")
        }
    }

    @Test("An idle node notices that an old copy has overwritten its manifest")
    func replacedManifest() async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.start("a") { $0.diskTimeout = .seconds(2) }[0].hostDiary("diary")
            let manifest = URL(filePath: cluster.directory(of: "a") + "/manifest-a")
            let old = try Data(contentsOf: manifest)
            try await diary.add(1)
            try await diary.group.takeSnapshot()
            try old.write(to: manifest)
            try await cluster.lines.wait(for: "manifest-a", "was deleted or replaced")
        }
    }
}

@Suite("Deleting a group", .timeLimit(.minutes(2)))
struct DeletionTests {
    @Test("A deleted group frees its replicas and rings, fails its calls, and can be hosted anew")
    func inMemory() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let client = try await cluster.connect()
        var usedBytes: Set<Int> = []
        for _ in 0..<3 {
            let made = WeakDiary()
            let diary = try await nodes[0].host("diary") { made.keep(Diary(actorSystem: $0)) }
            _ = try await nodes[1].hostDiary("diary", options: GroupOptions())
            let remote = try await client.group(Diary.self, "diary")
            #expect(try await remote.add(1) == 1)
            usedBytes.insert(nodes[0].membership.resources.region.usedBytes)
            let busy = Task { await code { while true { try await diary.add(2) } } }
            try await nodes[1].delete("diary")
            let ending = await busy.value
            #expect(ending == .groupDeleted || ending == .outcomeUnknown)
            #expect(await code { try await diary.add(3) } == .groupDeleted)
            #expect(await code { try await remote.add(3) } == .groupDeleted)
            #expect(try await nodes[0].status.groups.isEmpty)
            while made.isAlive { try await Task.sleep(for: .milliseconds(5)) }
        }
        #expect(usedBytes.count < 3)
        await client.close()
        await leave(nodes)
    }

    @Test(
        "A member that was away erases its log of a deleted group, also after a restart of all",
        arguments: [true, false], [true, false])
    func awayMember(restartsAll: Bool, isHostedAnew: Bool) async throws {
        try await DurableCluster.with { cluster in
            let members = try await cluster.startRelease(on: "abc", hosting: ["diary"])
            try await members[0].diary.add(1)
            await cluster.crash("c")
            try await members[0].node.delete("diary")
            #expect(try cluster.storedGroups(of: "b").isEmpty)
            #expect(try !cluster.files(of: "b").keys.contains { $0.lastPathComponent.hasPrefix("snapshot-") })
            if isHostedAnew {
                _ = try await members[1].node.hostDiary("diary")
                try await members[0].node.hostDiary("diary").add(2)
            }
            if restartsAll { await cluster.crash() }
            // The member with the old log hosts the group first.
            let started = try await cluster.startRelease(on: restartsAll ? "cab" : "c", hosting: ["diary"])
            if !restartsAll, !isHostedAnew {
                for member in members.prefix(2) { _ = try await member.node.hostDiary("diary") }
            }
            #expect(try await started[0].diary.all() == (isHostedAnew ? [2] : []))
        }
    }

    @Test("A member that rejoins does not host a group again that was deleted meanwhile")
    func rejoiningMember() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        var configuration = cluster.configuration("c")
        configuration.rejoin = .automatically
        let late = try await Node.join(configuration, logger: cluster.log.logger)
        for node in nodes { _ = try await node.hostDiary("diary", options: GroupOptions()) }
        let diary = try await late.hostDiary("diary", options: GroupOptions())
        try await diary.add(1)
        // The blocked poller keeps the node from coming back.
        try await whileBlocked(late) {
            await late.membership.end(.replaced(view: late.membership.view.number + 1))
            _ = try await nodes[0].view { $0.members.count == 2 }
            try await nodes[0].delete("diary")
        }
        try await cluster.log.wait(for: "not hosted any more", "was deleted")
        #expect(await code { try await diary.add(2) } == .groupDeleted)
        await leave(nodes + [late])
    }

    @Test("A member that rejoins keeps a group that was hosted anew after a deletion and a restart of all")
    func hostedAnew() async throws {
        try await DurableCluster.with { cluster in
            let former = try await cluster.startRelease(on: "abc", hosting: ["diary"])
            try await former[0].diary.add(1)
            try await former[0].node.delete("diary")
            await cluster.crash()
            let members = try await cluster.startRelease(on: "abc", hosting: ["diary"])
            try await members[0].diary.add(2)
            await members[0].node.membership.depart(because: .excluded(view: 0))
            while await code(of: { _ = try await members[0].diary.all() }) == .excluded {
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(try await members[0].diary.all() == [2])
        }
    }

    @Test("A minority of the nodes cannot delete a durable group")
    func minority() async throws {
        try await DurableCluster.with { cluster in
            let members = try await cluster.startRelease(on: "abc", hosting: ["diary"])
            try await members[0].diary.add(1)
            await cluster.crash("bc")
            _ = try await members[0].node.view { $0.members.count == 1 }
            #expect(await code { try await members[0].node.delete("diary") } == .notExecuted)
        }
    }
}

/// Tells whether a replica still exists.
private final class WeakDiary: Sendable {
    private struct Reference { weak var diary: Diary? }

    private let reference = Mutex(Reference())

    var isAlive: Bool { reference.withLock { $0.diary != nil } }

    func keep(_ diary: Diary) -> Diary {
        reference.withLock { $0.diary = diary }
        return diary
    }
}
