import LockstepTesting
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepCoordination
@testable import LockstepEngine

@Suite("Coordination options", .timeLimit(.minutes(1)))
struct OptionsTests {
    @Test("Members with different values of `grace` share locks, and have equal replicas")
    func differentGraces() async throws {
        try await withCluster(of: 2) { nodes in
            var shared: [Coordination] = []
            for (node, seconds) in zip(nodes, [5, 10]) {
                var options = Coordination.Options()
                options.grace = .seconds(seconds)
                shared.append(try await node.coordination(options))
            }
            for coordination in shared { try await coordination.lock("door").withLock { _ in } }
            try await nothingIsLeft(shared)
            var hashes: Set<UInt64> = []
            for coordination in shared {
                _ = try await coordination.coordinator.isIdle()
                hashes.insert(try await coordination.coordinator.group.stateHash())
            }
            #expect(hashes.count == 1)
        }
    }

    @Test("A spare takes over the coordination state when a replica leaves")
    func aMemberWithoutAReplicaTakesOverFromOneThatLeaves() async throws {
        var options = Coordination.Options()
        options.replicas = 2
        try await withCoordinations(of: 3, options) { shared, nodes in
            let first = try await shared[0].lock("door").withLock { $0 }
            _ = try await shared[0].map("rooms", of: Int.self).set(7, for: "hall")
            let error = await #expect(throws: LockstepError.self) { try await shared[2].lock("door").withLock { $0 } }
            #expect(error?.code == .notReplica)
            await nodes[0].leave()
            #expect(try await shared[2].lock("door").withLock { $0 } > first)
            #expect(try await shared[2].map("rooms", of: Int.self).get("hall")?.value == 7)
            try await expectTurns(of: Array(shared[1...]), each: 10)
        }
    }

    @Test("Options that cannot take effect are refused")
    func ineffectiveOptions() async throws {
        try await withCluster(of: 1) { nodes in
            var options = Coordination.Options()
            options.group.usesCanary = true
            #expect(await code { _ = try await nodes[0].coordination(options) } == .invalidConfiguration)
            _ = try await nodes[0].lock("door")
            options = Coordination.Options()
            options.grace = .seconds(7)
            #expect(await code { _ = try await nodes[0].coordination(options) } == .invalidConfiguration)
        }
    }

    @Test("A barrier refuses a party with another rule for departures")
    func differentDepartures() async throws {
        try await withCoordinations(of: 1) { shared, _ in
            let first = Task { try await shared[0].barrier("step", parties: 2).wait() }
            defer { first.cancel() }
            try await shared[0].coordinator.group.wait { $0.arrivals(at: "barrier/step") == 1 }
            #expect(
                await code { try await shared[0].barrier("step", parties: 2, departure: .isForgotten).wait() }
                    == .differs)
        }
    }

    @Test("Removing a job ends the wait for its result")
    func removedJob() async throws {
        try await withCoordinations(of: 1) { shared, _ in
            let jobs = shared[0].queue("jobs", of: Int.self)
            async let outcome = code { _ = try await jobs.perform(1, returning: Int.self) }
            try await shared[0].coordinator.group.wait { $0.itemCount(of: "jobs") == 1 }
            let id = try await jobs.items()[0].id
            #expect(try await jobs.retry(id) == false)
            #expect(try await jobs.remove(id))
            #expect(await outcome == .failed)
            try await nothingIsLeft(shared)
        }
    }

    @Test("Locks and maps work on dedicated threads")
    func runsOnDedicatedThreads() async throws {
        var options = Coordination.Options()
        options.group.execution = .dedicatedThread
        try await withCoordinations(of: 2, options) { shared, _ in
            let channels = try [shared[0].coordinator.group.channel, shared[0].store.group.channel]
            for channel in channels { #expect(channel.options.execution == .dedicatedThread) }
            _ = try await shared[0].map("rooms", of: Int.self).set(7, for: "hall")
            #expect(try await shared[1].map("rooms", of: Int.self).get("hall")?.value == 7)
            try await expectTurns(of: shared, each: 10)
        }
    }

    @Test("A job whose result is too large fails for both worker and caller")
    func aResultThatIsTooLargeCountsAsAnAttempt() async throws {
        try await withCoordinations(of: 1) { shared, _ in
            let jobs = shared[0].queue("jobs", of: Int.self, retries: RetryPolicy(attemptsMax: 1))
            async let outcome = code { _ = try await jobs.perform(40_000, returning: [UInt8].self) }
            let error = await #expect(throws: LockstepError.self) {
                try await jobs.withNext { [UInt8](repeating: 1, count: $0) }
            }
            try #require(error?.code == .invalid)
            #expect(await outcome == .failed)
        }
    }
}
