import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepCluster
@testable import LockstepFabric
@testable import LockstepFixtures

/// Nodes with several pollers, also such as have different numbers of them.
@Suite("Several pollers", .timeLimit(.minutes(2)))
struct PollersTests {
    /// As many groups as partitions, one on each.
    private static let groups = (0..<PollerPartition.count).map { GroupID("group \($0)") }

    /// Three nodes, over shared memory or the loopback network, with so many pollers each.
    private static func cluster(_ pollers: [Int], isAbroad: Bool = false) -> ClusterFixture {
        var cluster = ClusterFixture(size: pollers.count, seeds: isAbroad ? NodeAddress.free(2) : [])
        let plans = Dictionary(
            uniqueKeysWithValues: zip(["a", "b", "c"], pollers.map { NodeConfiguration.PollerPlan.count($0) }))
        cluster.pollers = { plans[$0] ?? .count(2) }
        return cluster
    }

    private static func host(on nodes: [Node]) async throws -> [[Ledger.Handle]] {
        var ledgers: [[Ledger.Handle]] = []
        for (partition, group) in groups.enumerated() {
            var options = GroupOptions()
            options.poller = partition
            ledgers.append(try await hostEverywhere(group, on: nodes, options: options) { Ledger(actorSystem: $0) })
        }
        return ledgers
    }

    @Test(
        "Every update runs on every member, for any mix of poller counts",
        arguments: [[2, 2, 2], [1, 2, 4], [8, 1, 1]], [false, true])
    func updates(pollers: [Int], isAbroad: Bool) async throws {
        let nodes = try await Self.cluster(pollers, isAbroad: isAbroad).found()
        let ledgers = try await Self.host(on: nodes)
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for group in ledgers {
                for ledger in group { tasks.addTask { for _ in 0..<20 { _ = try await ledger.deposit(1, to: "x") } } }
            }
            try await tasks.waitForAll()
        }
        for group in ledgers {
            for ledger in group { #expect(try await ledger.balance(of: "x") == 60) }
            try await expectEqualCopies(group)
        }
        for (node, count) in zip(nodes, pollers) {
            let status = try await node.status
            #expect(status.pollers.count == count)
            for group in status.groups {
                let partition = try #require(Self.groups.firstIndex(of: group.id))
                #expect(group.status?.poller == partition % count)
            }
        }
        await leave(nodes)
    }

    @Test("Groups on all pollers survive view changes", arguments: [false, true])
    func views(isAbroad: Bool) async throws {
        let cluster = Self.cluster([2, 4, 2], isAbroad: isAbroad)
        var nodes = try await cluster.found()
        var ledgers = try await Self.host(on: nodes)
        let load = Task { [ledgers] in
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for group in ledgers { tasks.addTask { for _ in 0..<200 { try await group[0].note("x") } } }
                try await tasks.waitForAll()
            }
        }
        await nodes.removeLast().leave()
        nodes.append(try await cluster.join("late"))
        for (partition, group) in Self.groups.enumerated() {
            var options = GroupOptions()
            options.poller = partition
            ledgers[partition][2] = try await nodes[2].host(group, options: options) { Ledger(actorSystem: $0) }
        }
        try await load.value
        for group in ledgers {
            #expect(try await group[2].deposit(1, to: "y") == 1)
            try await expectEqualCopies(group)
        }
        await leave(nodes)
    }

    @Test("A group's executor runs tasks on that group's poller")
    func tasksRunOnThePollerOfTheirGroup() async throws {
        try await withCluster(of: 2, configure: { $0.pollers = .count(2) }) { nodes in
            let ledgers = try await Self.host(on: nodes)
            for (partition, group) in Self.groups.enumerated() {
                let pollers = nodes[0].lifecycle.incarnation.registry.pollers.all
                let here = Task(executorPreference: nodes[0].executor(for: group)) {
                    _ = try await ledgers[partition][0].deposit(1, to: "x")
                    return pollers.map { $0.isIsolatingCurrentContext() == true }
                }
                #expect(try await here.value == [partition % 2 == 0, partition % 2 == 1])
            }
        }
    }

    @Test("A task on a group's executor runs on the new poller after its node has joined again")
    func tasksFollowARejoin() async throws {
        try await withCluster(of: 2, configure: { $0.rejoin = .automatically }) { nodes in
            let ledgers = try await hostLedger(on: nodes)
            let former = nodes[1].lifecycle.incarnation.registry.pollers.first
            let task = Task(executorPreference: nodes[1].executor(for: "ledger")) {
                await nodes[1].membership.depart(because: .excluded(view: 0))
                // Calls fail until the node is back.
                while (try? await ledgers[1].deposit(1, to: "x")) == nil { try await Task.sleep(for: .milliseconds(5)) }
                try await Task.sleep(for: .milliseconds(1))
                return [former, nodes[1].lifecycle.incarnation.registry.pollers.first].map {
                    $0.isIsolatingCurrentContext() == true
                }
            }
            #expect(try await task.value == [false, true])
        }
    }

    @Test("A task of a poller that has ended does not run within the thread that resumes it")
    func endedPollerRunsNothingInline() async throws {
        let nodes = try await ClusterFixture(size: 1).found()
        let poller = nodes[0].lifecycle.incarnation.registry.pollers.first
        await leave(nodes)
        while poller.run({ _ in }) { try await Task.yieldUnlessCancelled() }
        // The poller's own thread runs the first jobs after its end.
        for _ in 0..<20 {
            let thread = currentThread()
            let task = Task(executorPreference: PollerTasks(poller)) { currentThread() }
            #expect(await task.value != thread)
        }
    }

    @Test("Members must agree on a group's poller partition")
    func membersMustAgreeOnThePollerOfAGroup() async throws {
        try await withCluster(of: 2) { nodes in
            async let first = code { _ = try await nodes[0].host("a") { Ledger(actorSystem: $0) } }
            #expect(await first == nil)
            var other = GroupOptions()
            other.poller = (GroupID("a").partition + 1) % PollerPartition.count
            let options = other
            #expect(
                await code { _ = try await nodes[1].host("a", options: options) { Ledger(actorSystem: $0) } }
                    == .placementMismatch)
        }
    }

    @Test(
        "An invalid poller plan is rejected",
        arguments: [.count(0), .count(3), .count(16), .numaNodes([]), .numaNodes([0, 0]), .numaNodes([0, 1, 2])]
            as [NodeConfiguration.PollerPlan])
    func badPlans(plan: NodeConfiguration.PollerPlan) {
        #expect(throws: LockstepError.self) { try plan.check() }
    }

    @Test("The error for a missing NUMA node names it")
    func aNUMANodeThatIsNotThereIsNamed() throws {
        let error = #expect(throws: LockstepError.self) {
            try NodeConfiguration.PollerPlan.numaNodes([63]).homes(near: nil)
        }
        #expect(error?.message.contains("63") == true)
    }

    @Test("Group names spread over all poller partitions")
    func namesSpreadOverThePartitions() {
        var counts = [Int](repeating: 0, count: PollerPartition.count)
        for number in 0..<800 { counts[GroupID("shard \(number)").partition] += 1 }
        #expect(counts.allSatisfy { $0 > 50 })
    }
}
