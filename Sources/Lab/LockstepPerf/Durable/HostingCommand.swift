import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster

/// Measures how the cost of hosting durable groups grows with their number.
struct HostingCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hosting", abstract: "Measure the hosting of many durable groups, and the return of a node.",
        discussion: """
            Three nodes in this process, with their logs on one disk, host groups one after the other. Each group answers a call before \
            the next is hosted. Then one node leaves, joins again and hosts all groups. A run with a quarter of the groups comes first.
            """)

    @Option(help: "The number of groups.")
    var groups = 300

    @OptionGroup var output: ReportOutput

    private struct Cost {
        let microseconds: UInt64
        let views: UInt64
    }

    func validate() throws { try ValidationError.check(groups, in: 4...PerfLimits.groupsMax, named: "--groups") }

    func run() async throws {
        var report = GoalReport()
        var timesPerGroup: [UInt64] = []
        for count in [groups / 4, groups] {
            let (creation, comeback) = try await measure(count)
            report.add("creating \(count) groups, µs", creation.microseconds)
            report.add("creating \(count) groups, view changes", creation.views)
            report.add("a return with \(count) groups, µs", comeback.microseconds)
            report.add("a return with \(count) groups, view changes", comeback.views)
            report.goals.append(Goal("view changes of a return with \(count) groups", comeback.views, to: 1, atMost: 3))
            timesPerGroup.append(creation.microseconds / UInt64(count))
        }
        report.goals.append(
            Goal(
                "time to create a group, among all / among a quarter", timesPerGroup[1], to: timesPerGroup[0],
                atMost: 1.5))
        try output.write(report)
    }

    private func measure(_ count: Int) async throws -> (creation: Cost, comeback: Cost) {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        return try await withCluster(of: 3, configure: { $0.dataDirectory = "\(folder.path)/\($0.name)" }) { nodes in
            let creation = try await cost(at: nodes[0]) {
                for number in 0..<count { _ = try await host(number, on: nodes).add(1, 2, 3) }
            }
            await nodes[2].leave()
            try await waitUntilActive(count, on: nodes[0])
            var returned: Node?
            let comeback = try await cost(at: nodes[0]) {
                let node = try await Node.join(nodes[2].configuration)
                returned = node
                for number in 0..<count { _ = try await host(number, on: [node]) }
                try await waitUntilActive(count, on: node)
            }
            await returned?.leave()
            return (creation, comeback)
        }
    }

    private func cost(at node: Node, of work: () async throws -> Void) async throws -> Cost {
        let view = node.membership.view.number
        let start = now()
        try await work()
        return Cost(microseconds: UInt64(now() - start) / 1000, views: node.membership.view.number - view)
    }

    private func host(_ number: Int, on nodes: [Node]) async throws -> CallCounter.Handle {
        var options = GroupOptions(durability: .everyMember)
        options.ringBytes = PerfLimits.idleRingBytes
        let handles = try await hostEverywhere(GroupID("group-\(number)"), on: nodes, options: options) {
            CallCounter(actorSystem: $0)
        }
        return handles[0]
    }

    private func waitUntilActive(_ count: Int, on node: Node) async throws {
        let deadline = PerfLimits.answer.deadline
        while await node.groupStates().count(where: { $0 == .active }) < count {
            guard now() < deadline else {
                throw ProgramFailure(
                    "The groups of \"\(node.configuration.name)\" do not serve after \(PerfLimits.answer). Try fewer groups."
                )
            }
            try await Task.sleep(for: .milliseconds(10))
        }
    }
}
