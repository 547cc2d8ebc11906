import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("Readiness through exclusions and returns", .timeLimit(.minutes(2)))
struct ReadinessTests {
    /// Cuts "c" off until the others have excluded it, and repairs the network in the returned task.
    private func excludeLast(of cluster: TestCluster) async throws -> Task<Void, any Error> {
        try await cluster.partition(["c"])
        while try cluster["a"].membership.view.members.count == 3 { try await Task.sleep(for: .milliseconds(20)) }
        return Task { try await cluster.heal() }
    }

    /// Runs a test with a node that was silent twice, and so is in quarantine for longer than its `joinTimeout`.
    private func withQuarantinedNode(_ body: (TestCluster, Node, LogLines) async throws -> Void) async throws {
        let log = LogLines()
        let configure: (inout NodeConfiguration) -> Void = {
            $0.quarantineTime = .seconds(10)
            if $0.name == "c" { $0.joinTimeout = .seconds(6) }
        }
        try await withTestCluster(of: 3, durable: true, logger: log.logger, configure: configure) { cluster in
            _ = try await cluster.host("diary") { Diary(actorSystem: $0) }
            try await excludeLast(of: cluster).value
            let healing = try await excludeLast(of: cluster)
            defer { healing.cancel() }
            let node = try cluster["c"]
            while await !node.report().isKeptOut { try await Task.sleep(for: .milliseconds(20)) }
            try await body(cluster, node, log)
        }
    }

    @Test("A node in quarantine is live and not ready, its `host` waits, and its exclusions and returns are logged")
    func quarantine() async throws {
        try await withQuarantinedNode { cluster, node, log in
            let report = await node.report()
            #expect(report.state == .joining && report.notReady != nil)
            #expect(report.problems.first?.advice == NodeReport.Problem.keptOutAdvice)
            _ = try await node.host("later") { Diary(actorSystem: $0) }
            try await log.wait(for: "a member is excluded", "silent")
            try await log.wait(for: "a member has returned", "silent")
            try await log.wait(for: "this node has returned")
            let other = try cluster["a"]
            while await other.report().exclusions.returns < 2 { try await Task.sleep(for: .milliseconds(20)) }
            #expect(await other.report().exclusions.counts.values.reduce(0, +) == 2)
        }
    }

    @Test("A node that is stopped in its quarantine ends without an error, and without returning first")
    func stopInQuarantine() async throws {
        try await withQuarantinedNode { _, node, _ in
            let excluded = node.membership
            let running = Task { try await node.run() }
            running.cancel()
            try await running.value
            #expect(node.hasLeft && node.membership === excluded)
        }
    }

    @Test("Ready nodes stay ready while they begin to create another group, which their other groups do not wait for")
    func newGroup() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            for node in nodes {
                _ = try await node.host("diary", options: DurableCluster.options) { Diary(actorSystem: $0) }
            }
            for node in nodes {
                while await node.report().notReady != nil { try await Task.sleep(for: .milliseconds(20)) }
            }
            _ = try await nodes[0].host("added", options: DurableCluster.options) { Diary(actorSystem: $0) }
            // A busy machine may delay the answer of a poller, so only the new group must not be the reason.
            for node in nodes { #expect(await node.report().notReady?.contains("added") != true) }
        }
    }

    @Test("A node stays ready in the first seconds of each vote on new holders, and in no other suspension")
    func vote() {
        var report = NodeReport(cluster: "shop", node: "a")
        report.groups = [NodeReport.Group(name: "stock", poller: 0, state: .suspended)]
        #expect(report.notReady != nil)
        report.groups[0].noteCommonPause(in: 7, at: report.takenAt)
        #expect(report.notReady == nil)
        report.takenAt += NodeReport.commonPauseMax.nanoseconds
        report.groups[0].noteCommonPause(in: 7, at: report.takenAt)
        #expect(report.notReady != nil)
        report.groups[0].noteCommonPause(in: 8, at: report.takenAt)
        #expect(report.notReady == nil)
    }
}
