import LockstepShards
import LockstepTesting
import Testing

@Suite("Crashes in the middle of an upgrade to the next level", .timeLimit(.minutes(2)))
struct InterruptedUpgradeTests {
    /// Runs a test on a cluster in which only "a" is upgraded, and "ann" owes 20.
    private func withUpgradedMember(_ body: (TestCluster) async throws -> Void) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let meters = try await cluster.hostFirstPrice()
            try await MeterRelease.counting.host(on: cluster.restart("a"), options: cluster.usualOptions)
            try await cluster.waitUntilReady()
            #expect(try await meters["ann"].use(10) == 20)
            try await body(cluster)
        }
    }

    /// Hosts a release on some nodes at once, and returns one handle.
    private func host(_ release: MeterRelease, on names: [String], of cluster: TestCluster) async throws
        -> any ShardedHandle
    {
        let handles = try await withThrowingTaskGroup(of: (any ShardedHandle).self) { tasks in
            for name in names {
                tasks.addTask { try await release.host(on: cluster[name], options: cluster.usualOptions) }
            }
            return try await tasks.reduce(into: []) { $0.append($1) }
        }
        return handles[0]
    }

    @Test("The members of the previous release return, although the upgraded member was alone meanwhile")
    func majorityReturns() async throws {
        try await withUpgradedMember { cluster in
            try await cluster.crash(["b", "c"])
            try await cluster.start(["b", "c"])
            let meters = try #require(
                try await host(.firstPrice, on: ["b", "c"], of: cluster) as? FirstPrice.Meter.Sharded)
            #expect(try await meters["ann"].use(1) == 22)
        }
    }

    @Test("A rollback works after the upgraded member has stopped last")
    func rollback() async throws {
        try await withUpgradedMember { cluster in
            for name in ["b", "c", "a"] { try await cluster[name].leave() }
            try await cluster.start(cluster.names)
            let meters = try #require(
                try await host(.firstPrice, on: cluster.names, of: cluster) as? FirstPrice.Meter.Sharded)
            #expect(try await meters["ann"].use(1) == 22)
        }
    }

    @Test("After a crash of all members, the next release raises no level unless it can host every group")
    func noLockout() async throws {
        try await withUpgradedMember { cluster in
            try await cluster.restart()
            async let upgraded = host(.counting, on: ["a"], of: cluster)
            #expect(await code { _ = try await host(.counting, on: ["b", "c"], of: cluster) } == .incompatible)
            try await cluster.crash(["b", "c"])
            try await cluster.start(["b", "c"])
            let meters = try #require(
                try await host(.firstPrice, on: ["b", "c"], of: cluster) as? FirstPrice.Meter.Sharded)
            _ = try await upgraded
            #expect(try await meters["ann"].use(1) == 22)
        }
    }

    @Test("The next release starts on a member that was killed after the others had stopped in good order")
    func lastMemberKilled() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let old = try await cluster.hostFirstPrice()
            #expect(try await old["ann"].use(10) == 20)
            for name in ["a", "b"] { try await cluster[name].leave() }
            try await cluster.crash(["c"])
            try await cluster.start(cluster.names)
            let meters = try #require(
                try await host(.counting, on: cluster.names, of: cluster) as? Counting.Meter.Sharded)
            #expect(try await meters["ann"].use(1) == 22)
        }
    }
}
