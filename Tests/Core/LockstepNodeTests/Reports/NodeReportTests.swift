import Foundation
import LockstepCoreTesting
import LockstepMonitoring
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEncoding
@testable import LockstepFixtures
@testable import LockstepThreads

@Suite("Reports of a node", .timeLimit(.minutes(1)))
struct NodeReportTests {
    @discardableResult
    private func report(of node: Node, where isAwaited: (NodeReport) -> Bool) async throws -> NodeReport {
        while true {
            let report = await node.report()
            if isAwaited(report) { return report }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    @Test("A node reports how much of its connections to other hosts is in use")
    func connections() async throws {
        let nodes = try await ClusterFixture(size: 3, seeds: NodeAddress.free(2)).found()
        let report = try await report(of: nodes[0]) { $0.resources.contains { $0.kind == .linkUnsent } }
        #expect(report.resources.first { $0.kind == .nodeConnections }?.used == 2)
        await leave(nodes)
    }

    @Test("docs/operating/limits.md lists exactly the metrics' resource labels, and no row has an empty last column")
    func documentedLimits() throws {
        let file = packageFolder.appending(path: "docs/operating/limits.md")
        let text = try String(contentsOf: file, encoding: .utf8)
        #expect(!text.contains("| |\n"))
        let rows = try #require(text.components(separatedBy: "## Without a metric").first).split(separator: "\n")
        let labels = rows.filter { $0.hasSuffix("` |") }.flatMap { row in
            row.split(separator: "|").suffix(1).flatMap { $0.split { "`, ".contains($0) } }
        }
        // The memory has a section, and no row.
        #expect(Set(labels.map(String.init) + ["memory_bytes"]) == Set(ResourceUse.Kind.allCases.map(\.rawValue)))
    }

    @Test("Every label of a limited resource is reported by some node")
    func reportedLimits() async throws {
        var missing = Set(ResourceUse.Kind.allCases)
        // Names the labels when the time limit ends the wait.
        defer { #expect(missing == []) }
        let remote = try await ClusterFixture(size: 3, seeds: NodeAddress.free(2)).found()
        let connected = try await report(of: remote[0]) { $0.resources.contains { $0.kind == .linkUnsent } }
        missing.subtract(connected.resources.map(\.kind))
        await leave(remote)
        try await DurableCluster.with { cluster in
            let node = try await cluster.start("a") { $0.monitoring = Monitoring(listen: "127.0.0.1:0") }[0]
            var threaded = GroupOptions()
            threaded.execution = .dedicatedThread
            for (name, options): (GroupID, _) in [("durable", DurableCluster.options), ("threaded", threaded)] {
                try await node.host(name, options: options) { Diary(actorSystem: $0) }.add(1)
            }
            try await report(of: node) { report in
                missing.subtract(report.resources.map(\.kind))
                return missing.isEmpty
            }
        }
    }

    @Test("A reader of views that falls behind shows in the metrics")
    func unreadViews() async throws {
        try await withCluster(of: 2) { nodes in
            let views = nodes[0].views
            defer { withExtendedLifetime(views) {} }
            await nodes[1].leave()
            try await report(of: nodes[0]) { $0.resources.contains { $0.kind == .unreadViews && $0.used >= 2 } }
        }
    }

    @Test("A node is ready only while its groups are active")
    func readiness() async throws {
        try await withCluster(of: 2) { nodes in
            #expect(await nodes[0].report().notReady == "The node hosts no group yet.")
            _ = try await nodes[0].host("diary") { Diary(actorSystem: $0) }
            try await report(of: nodes[0]) { $0.notReady?.hasSuffix("It waits for b to host it.") == true }
            _ = try await nodes[1].host("diary") { Diary(actorSystem: $0) }
            try await report(of: nodes[0]) { $0.notReady == nil }
            await nodes[0].leave()
            try await report(of: nodes[0]) { $0.state == .out && $0.isLeaving && $0.notReady != nil }
        }
    }

    @Test("A report on many idle groups shows a new update, a new query and a member's departure")
    func manyGroups() async throws {
        try await withCluster(of: 3, configure: { $0.ringBytes = 1 << 14 }) { nodes in
            var diaries: [Diary.Handle] = []
            for number in 0...GroupSurvey.fewGroups {
                diaries.append(try await hostEverywhere(GroupID("d\(number)"), on: nodes) { Diary(actorSystem: $0) }[0])
            }
            for diary in diaries { try await diary.add(1) }
            let survey = GroupSurvey()
            // A reading that has had to give a busy poller up is repeated.
            func groups() async -> [NodeReport.Group] {
                while true {
                    var report = NodeReport(cluster: "shop", node: "a")
                    await survey.read(nodes[0].lifecycle.incarnation.registry, into: &report)
                    if report.groups.allSatisfy({ $0.busySeconds == 0 }) { return report.groups }
                }
            }
            #expect(await groups().map(\.replica.updates) == diaries.map { _ in 1 })
            try await diaries[7].add(2)
            _ = try await diaries[8].all()
            let later = await groups()
            #expect(later.filter { $0.replica.updates == 2 && $0.latency?.count == 1 }.map(\.name) == ["d7"])
            #expect(later.filter { $0.replica.queries == 1 }.map(\.name) == ["d8"])
            await nodes[2].leave()
            try await diaries[0].add(2)
            #expect(await groups().allSatisfy { $0.replicas.count == 2 })
        }
    }

    @Test("A stuck dedicated thread does not keep the resources of other groups at their peak")
    func resourcesFallBesideAStuckThread() async throws {
        try await withCluster(of: 1, configure: { $0.stallTimeout = .seconds(60) }) { nodes in
            var options = GroupOptions()
            options.execution = .dedicatedThread
            let slow = try await nodes[0].host("slow", options: options) { Diary(actorSystem: $0) }
            let diary = try await nodes[0].host("diary") { Diary(actorSystem: $0) }
            try await slow.add(1)
            try await report(of: nodes[0]) { $0.groups[0].replica.updates == 1 }
            let channel = nodes[0].lifecycle.incarnation.registry.hosted[0]
            let gate = DispatchSemaphore(value: 0)
            defer { gate.signal() }
            channel.queue.poller.run { $0.replica(groupIndex: channel.groupIndex)?.inspect { _ in gate.wait() } }
            func waitingCalls(in report: NodeReport) -> Int? {
                report.resources.first { $0.kind == .waitingCalls }?.used
            }
            async let waited: Void = diary.group.wait { $0.all() == [1] }
            try await report(of: nodes[0]) { waitingCalls(in: $0) == 1 && $0.groups[0].busySeconds > 0 }
            try await diary.add(1)
            try await waited
            try await report(of: nodes[0]) { waitingCalls(in: $0) == 0 && $0.groups[0].busySeconds > 0 }
        }
    }

    @Test("A member with a stuck poller reports not ready, and the other member names it")
    func stuckPoller() async throws {
        try await withCluster(of: 2, configure: { $0.stallTimeout = .seconds(60) }) { nodes in
            let diaries = try await hostEverywhere("diary", on: nodes) { Diary(actorSystem: $0) }
            try await diaries[0].add(1)
            try await report(of: nodes[1]) { $0.resources.contains { $0.kind == .timers } }
            let gate = DispatchSemaphore(value: 0)
            defer { gate.signal() }
            nodes[1].lifecycle.incarnation.registry.pollers.poller(of: "diary").run { _ in gate.wait() }
            let stuck = try await report(of: nodes[1]) { $0.problems.contains { $0.topic == .poller } }
            #expect(stuck.notReady?.hasSuffix("does not answer.") == true)
            #expect(stuck.resources.contains { $0.kind == .timers }, "The poller's last numbers stay.")
            async let count = diaries[0].add(2)
            try await report(of: nodes[0]) {
                $0.problems.contains { $0.text.hasPrefix("The member \"b\" has delayed") }
            }
            gate.signal()
            #expect(try await count == 2)
        }
    }

    @Test("A member that adds 50 milliseconds to every update is named by the other member")
    func steadilySlowMember() async throws {
        try await withCluster(of: 2) { nodes in
            let diaries = try await hostEverywhere("diary", on: nodes) { Diary(actorSystem: $0) }
            let poller = nodes[1].lifecycle.incarnation.registry.pollers.poller(of: "diary")
            let load = Task {
                while true {
                    poller.run { _ in usleep(50_000) }
                    try await diaries[0].add(1)
                }
            }
            defer { load.cancel() }
            try await report(of: nodes[0]) {
                $0.problems.contains { $0.text == "The member \"b\" keeps delaying updates by 10 ms or more." }
            }
        }
    }

    @Test("The diagnosis reports a slow disk, a full disk, processor throttling and a clock step")
    func diagnosis() throws {
        var before = NodeReport(cluster: "shop", node: "a")
        before.disk = .init(path: "/data", writtenBytes: 0, writes: .init(count: 1000, seconds: 1))
        var after = before
        after.takenAt += 1_000_000_000
        #expect(Diagnosis(after, since: before).problems.isEmpty)
        after.disk = .init(path: "/data", writtenBytes: 0, writes: .init(count: 1004, seconds: 2))
        after.throttledSeconds = try #require(
            ProcessorQuota.throttledSeconds(in: "nr_throttled 3\nthrottled_usec 500000\n"))
        after.clockStepSeconds = -30
        after.add([ResourceUse(.disk, 100, of: 100), ResourceUse(.ring, 8, of: 8), ResourceUse(.keptChanges, 8, of: 8)])
        #expect(
            Diagnosis(after, since: before).problems.map(\.text) == [
                "The wall clock has stepped by -30 s.", "`disk_bytes` is at 100 of 100.",
                "A write to \"/data\" takes 250 ms on average.",
                "A processor quota has stopped this node for 500 ms in 1000 ms.",
            ])
    }
}
