import Glibc
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("Slow members", .timeLimit(.minutes(1)))
struct DemotionTests {
    private func start(_ cluster: DurableCluster, configure: @escaping @Sendable (inout NodeConfiguration) -> Void)
        async throws -> (nodes: [Node], diaries: [Diary.Handle])
    {
        let nodes = try await cluster.start("abc", configure: configure)
        var diaries: [Diary.Handle] = []
        for node in nodes {
            diaries.append(try await node.host("diary", options: DurableCluster.options) { Diary(actorSystem: $0) })
        }
        try await diaries[0].add(0)
        return (nodes, diaries)
    }

    /// Adds the numbers from 1 on while each write of one node takes 300 ms, until that node is demoted. Returns the last number.
    private func write(to diary: Diary.Handle, slowing node: Node, upTo last: Int = 100) async throws -> Int {
        let membership = node.membership
        let log = try #require(membership.resources.pollers.log)
        for number in 1...last {
            log.apply(nil) { failure in if failure == nil { usleep(300_000) } }
            try await diary.add(number)
            if membership.ended.isAnswered { return number }
        }
        return last
    }

    @Test("A member with a slow disk is demoted, and returns with all updates", arguments: [0, 2])
    func returns(slow: Int) async throws {
        try await DurableCluster.with { cluster in
            let (nodes, diaries) = try await start(cluster) { $0.quarantineTime = .milliseconds(500) }
            let last = try await write(to: diaries[1], slowing: nodes[slow])
            for await view in nodes[1].views where view.members.count == 3 { break }
            while await nodes[slow].report().notReady != nil { try await Task.sleep(for: .milliseconds(20)) }
            #expect(await nodes[1].membership.changes.flatMap(\.slow) == [nodes[slow].configuration.name])
            #expect(try await diaries[slow].all() == Array(0...last))
        }
    }

    @Test("A slow member is demoted although only its release has a new durable group")
    func duringRollout() async throws {
        try await DurableCluster.with { cluster in
            let (nodes, diaries) = try await start(cluster) { $0.quarantineTime = .seconds(600) }
            _ = try await nodes[2].host("added", options: DurableCluster.options) { Diary(actorSystem: $0) }
            for node in nodes { node.lifecycle.incarnation.hosting.noteRunning() }
            while await !nodes[2].report().groups.contains(where: \.waitsForRollout) {
                try await Task.sleep(for: .milliseconds(20))
            }
            _ = try await write(to: diaries[0], slowing: nodes[2], upTo: 40)
            #expect(nodes[2].membership.ended.isAnswered)
        }
    }

    @Test("A restart does not end a quarantine, and the loss of another member does")
    func pardon() async throws {
        try await DurableCluster.with { cluster in
            let (nodes, diaries) = try await start(cluster) { $0.quarantineTime = .seconds(600) }
            let last = try await write(to: diaries[0], slowing: nodes[2])
            await nodes[2].leave()
            let error = await #expect(throws: LockstepError.self) {
                try await cluster.start("c") {
                    $0.rejoin = .never
                    $0.joinTimeout = .seconds(2)
                }
            }
            #expect(error?.message.contains("in quarantine") == true)
            #expect(await nodes[0].membership.quarantines.map(\.node) == ["c"])

            async let returned = cluster.startDiary(on: "c")
            await cluster.crash("b")
            #expect(try await returned[0].all() == Array(0...last))
        }
    }

    @Test("A demoted node that an operator removes does not return")
    func removed() async throws {
        try await DurableCluster.with { cluster in
            let (nodes, diaries) = try await start(cluster) { $0.quarantineTime = .seconds(600) }
            _ = try await write(to: diaries[0], slowing: nodes[2])
            try await nodes[0].lifecycle.incarnation.remove("c", isForced: false)
            while await nodes[2].report().notReady?.contains("has removed this node") != true {
                try #require(nodes[0].membership.view.members.count == 2)
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    @Test("A slow member stays if the quorum needs it, or if `lagLimit` allows its lag", arguments: [true, false])
    func stays(isNeeded: Bool) async throws {
        try await DurableCluster.with { cluster in
            let (nodes, diaries) = try await start(cluster) { if !isNeeded { $0.lagLimit = .seconds(1) } }
            if isNeeded { await cluster.crash("b") }
            _ = try await write(to: diaries[0], slowing: nodes[2], upTo: 12)
            #expect(await nodes[0].membership.changes.flatMap(\.slow) == [])
        }
    }
}
