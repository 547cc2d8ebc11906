import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepCluster
@testable import LockstepFixtures

@Suite("View change reports", .timeLimit(.minutes(2)))
struct ViewChangeReportTests {
    /// The report of the first change at a node, which may come a moment after the view.
    private func report(of node: Node) async -> ClusterView.ChangeReport {
        while true {
            if let report = await node.membership.changes.first { return report }
            await Task.yield()
        }
    }

    @Test("A view change report names the member that left")
    func reportNamesTheDepartedMember() async throws {
        let nodes = try await ClusterFixture(size: 3).found()
        await nodes[2].leave()
        for node in nodes.prefix(2) {
            let report = await report(of: node)
            #expect(report.view == 2)
            #expect(report.left == ["c"])
            #expect(report.joined + report.failed + report.silent == [])
            #expect(report.leader == "a" && report.ballot == 1)
            #expect(try await node.status.changes == [report])
        }
        await leave(nodes)
    }

    @Test("A view change report names the member that joined")
    func reportNamesTheJoinedMember() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let late = try await cluster.join("late")
        let report = await report(of: nodes[0])
        #expect(report.joined == ["late"] && report.accusations.isEmpty)
        await leave(nodes + [late])
    }

    @Test("A view change report names the member that died")
    func reportNamesTheDeadMember() async throws {
        let nodes = try await ClusterFixture(size: 3).found()
        // The node leaves without notice, like a process that exits.
        await nodes[2].membership.leave(isAbrupt: true)
        for (node, name) in zip(nodes.prefix(2), ["a", "b"]) {
            let view = try await node.view { $0.members.count == 2 }
            #expect(view.change?.failed.map(\.name) == ["c"])
            #expect(view.change?.gone == view.change?.failed)
            let report = await report(of: node)
            #expect(report.failed == ["c"])
            #expect(report.accusations.contains(.init(accuser: name, accused: "c", reason: .died)))
        }
        await leave(nodes)
    }

    @Test("A view change report lists the phases in order")
    func hasThePhasesInTheirOrder() async throws {
        let nodes = try await ClusterFixture(size: 3).found()
        await nodes[1].leave()
        let leader = await report(of: nodes[0])
        #expect(leader.steps.map(\.phase) == ClusterView.ChangeReport.Phase.allCases)
        #expect(zip(leader.steps, leader.steps.dropFirst()).allSatisfy { $0.after <= $1.after })
        #expect(leader.description.hasPrefix("view 2 without b (left): wedged after "))
        await leave(nodes)
    }

    @Test("A node keeps the last 16 view change reports")
    func isForgottenAfterSixteenOthers() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        for _ in 0..<9 { await (try await cluster.join("late")).leave() }
        let changes = await nodes[0].membership.changes
        #expect(changes.count == 16)
        #expect(zip(changes, changes.dropFirst()).allSatisfy { $0.view + 1 == $1.view })
        #expect(changes.first.map { $0.view > 2 } == true)
        await leave(nodes)
    }

    @Test("A view change is logged as one line")
    func isOneLineOfTheLog() async throws {
        let lines = LogLines()
        try await withCluster(of: 2, logger: lines.logger) { nodes in
            await nodes[1].leave()
            _ = await report(of: nodes[0])
        }
        #expect(lines.lines.count { $0.contains("view 2 without b (left)") } == 1)
    }
}
