import Distributed
import LockstepProtocol
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepCluster
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("A restart with fewer nodes", .timeLimit(.minutes(2)))
struct RestartTests {
    private func vote(_ group: String = "g", view: UInt64, _ sets: String..., acceptsLoss: Bool = false) -> VoteSummary
    {
        VoteSummary(
            group: group, term: 1, view: view, voterSets: sets.map { $0.map(String.init) }, acceptsLoss: acceptsLoss)
    }

    private func hostDiary(on nodes: [Node]) async throws -> [Diary.Handle] {
        var diaries: [Diary.Handle] = []
        for node in nodes {
            diaries.append(try await node.host("diary", options: DurableCluster.options) { Diary(actorSystem: $0) })
        }
        return diaries
    }

    @Test("A restart with fewer nodes needs a majority of the voters of each set in each group's newest vote")
    func rule() {
        let cases: [(votes: [VoteSummary], isEnough: Bool, missing: [String])] = [
            ([], false, []),
            ([vote(view: 1, "abc")], true, ["c"]),
            ([vote(view: 1, "abcd")], false, ["c", "d"]),
            ([vote(view: 1, "abc"), vote(view: 2, "abc", "c")], false, ["c"]),
            ([vote(view: 2, "acd", "a"), vote(view: 2, "a")], true, []),
            ([vote(view: 2, "ab"), vote("other", view: 1, "c")], false, ["c"]),
            ([vote(view: 1, "abc", acceptsLoss: true), vote(view: 2, "c")], true, ["c"]),
        ]
        for (votes, isEnough, missing) in cases {
            #expect(votes.mayRecover(with: ["a", "b"]) == isEnough, "\(votes)")
            #expect(votes.missingHolders(among: ["a", "b"]) == missing, "\(votes)")
        }
    }

    @Test("Two of three expected nodes restart, and the third joins later")
    func majority() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc")[0].add(0)
            await cluster.crash()
            let early = try await hostDiary(on: cluster.start("bc") { $0.expecting = 3 })
            #expect(try await early[0].add(1) == 2)
            let late = try await hostDiary(on: cluster.start("a") { $0.expecting = 3 })
            #expect(try await late[0].all() == [0, 1])
        }
    }

    @Test("A node that restarts alone names the awaited nodes in its progress, its log and its error")
    func minority() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "abc")[0].add(0)
            await cluster.crash()
            var configuration = cluster.configuration(of: "a", expecting: 3)
            configuration.joinTimeout = .seconds(2)
            let reports = Mutex<[JoinProgress]>([])
            do {
                let node = try await Node.join(configuration, logger: cluster.lines.logger) { progress in
                    reports.withLock { $0.append(progress) }
                }
                Issue.record("a minority has formed a view")
                await node.leave()
            } catch let error as LockstepError {
                #expect(error.code == .joinTimedOut && error.message.contains("wait for b, c"), "\(error)")
            }
            let reported = reports.withLock { $0 }
            #expect(reported == [JoinProgress(present: ["a"], expected: 3, missing: ["b", "c"])])
            try await cluster.lines.wait(for: "waiting for nodes", "missing", #"["b", "c"]"#)
        }
    }

    @Test(
        "A rejoining node with a durable group helps to form a restarted cluster, also if it has a group in memory",
        arguments: [false, true])
    func rejoining(hasGroupInMemory: Bool) async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc") { $0.rejoin = .automatically }
            let diary = try await hostDiary(on: nodes)[0]
            if hasGroupInMemory { _ = try await nodes[0].host("notes") { Diary(actorSystem: $0) } }
            try await diary.add(0)
            // The log of "a" must not record that the others end.
            let former = nodes[0].membership
            former.resources.pollers.log?.end(because: .hasLeft)
            await cluster.crash("bc")
            await former.end(.forgotten(view: former.view.number))

            // Two of three are a majority only with "a".
            let restarted = try await cluster.start("b") { $0.expecting = 3 }
            #expect(try await hostDiary(on: restarted)[0].add(1) == 2)
            while (try? await diary.all()) != [0, 1] { try await Task.sleep(for: .milliseconds(10)) }
        }
    }

    @Test("The status of a durable group has its holders and its history, also while it recovers")
    func status() async throws {
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(on: "ab")[0]
            try await diary.add(0..<2)
            _ = try await diary.group.takeSnapshot()
            try await diary.add(2)
            let running = try #require(try await diary.group.status().storage)
            #expect(running.holders == ["a", "b"] && running.awaited.isEmpty && !running.isRecovering)
            #expect(running.version == 3 && running.snapshotVersion == 2 && running.bytes > 0)
            await cluster.crash()

            let alone = try await cluster.startDiary(on: "a")[0]
            while try await alone.group.status().placement.suspension == nil {
                try await Task.sleep(for: .milliseconds(10))
            }
            let waiting = try #require(try await alone.group.status().storage)
            #expect(waiting.awaited == ["b"] && waiting.isRecovering && waiting.version == 3)
        }
    }
}
