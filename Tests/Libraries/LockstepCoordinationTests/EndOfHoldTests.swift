import Dispatch
import Glibc
import LockstepTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepCoordination

@Suite("A hold ends before the next one begins", .timeLimit(.minutes(2)))
struct EndOfHoldTests {
    private func grant(_ number: UInt64) -> LockstepCoordination.Grant {
        Grant(ticket: Ticket(client: 1, number: number), token: 1, exclusionCount: 0)
    }

    @Test("A closure that never suspends is cancelled")
    func closureWithoutSuspension() async throws {
        let time = Shared(Duration.zero)
        let scopes = Scopes(in: nil, holdTimeout: .seconds(1)) { time.withLock { $0 } }
        let failure = await code {
            try await scopes.run(grant(1), of: "x") {
                time.withLock { $0 = .seconds(1) }
                while !Task.isCancelled { usleep(1_000) }
            }
        }
        #expect(failure == .lost)
    }

    @Test("A cancellation handler that blocks does not delay the end of another hold")
    func blockingHandler() async throws {
        let scopes = Scopes(in: nil, holdTimeout: .seconds(3600)) { .zero }
        let latch = DispatchSemaphore(value: 0)
        let hasBegun = Shared(false)
        async let first = code {
            try await scopes.run(grant(1), of: "x") {
                try await withTaskCancellationHandler {
                    hasBegun.withLock { $0 = true }
                    try await Task.sleep(for: .seconds(3600))
                } onCancel: {
                    latch.wait()
                }
            }
        }
        while !hasBegun.withLock({ $0 }) { try await Task.sleep(for: .milliseconds(1)) }
        let second = await code {
            try await scopes.run(grant(2), of: "y") {
                scopes.noteExclusion()
                try await Task.sleep(for: .seconds(3600))
            }
        }
        latch.signal()
        #expect(await [first, second] == [.lost, .lost])
    }

    /// Holds the lock "x" with work that takes a while to notice its cancellation.
    private func holdUntilCancelled(_ coordination: Coordination, _ events: Shared<[String]>) async throws {
        try await coordination.lock("x").withLock { _ in
            events.withLock { $0.append("first begins") }
            await sleepUnlessCancelled(for: .seconds(3600))
            _ = await Task { await sleepUnlessCancelled(for: .milliseconds(200)) }.value
            events.withLock { $0.append("first ends") }
        }
    }

    enum Ending: CaseIterable { case stuckPoller, failedDisk }

    @Test("A node of one host ends its closures before the others free its locks", arguments: Ending.allCases)
    func endsBeforeItLooksGone(ending: Ending) async throws {
        try await withCoordinations(of: 3) { coordinations, nodes in
            let events = Shared<[String]>([])
            async let first = code { try await holdUntilCancelled(coordinations[0], events) }
            while events.withLock({ $0.isEmpty }) { try await Task.sleep(for: .milliseconds(1)) }
            async let second: Void = coordinations[1].lock("x").withLock { _ in
                events.withLock { $0.append("next begins") }
            }
            try await waiters(at: "lock/x", coordinations[2], are: 1)
            switch ending {
            case .stuckPoller: nodes[0].lifecycle.incarnation.abandon(because: .hasLeft)
            case .failedDisk: nodes[0].membership.giveUp(.hasLeft)
            }
            try await second
            #expect(await first == .lost)
            #expect(events.withLock { $0 } == ["first begins", "first ends", "next begins"])
        }
    }

    @Test("A client that is closed ends its closures before the members free its locks")
    func closedClient() async throws {
        try await withCoordinations(of: 1) { coordinations, nodes in
            let client = try await connect(to: nodes[0])
            let events = Shared<[String]>([])
            async let first = code { try await holdUntilCancelled(client.coordination(), events) }
            while events.withLock({ $0.isEmpty }) { try await Task.sleep(for: .milliseconds(1)) }
            async let closed: Void = client.close()
            try await coordinations[0].lock("x").withLock { _ in events.withLock { $0.append("next begins") } }
            await closed
            #expect(await first == .lost)
            #expect(events.withLock { $0 } == ["first begins", "first ends", "next begins"])
        }
    }

    @Test("A client's coordination is refused with a policy that may reorder a request and its withdrawal")
    func unorderedPolicy() async throws {
        try await withCoordinations(of: 1) { _, nodes in
            let client = try await connect(to: nodes[0])
            #expect(await code { _ = try await client.coordination(through: .random) } == .invalidConfiguration)
            await client.close()
        }
    }

    @Test("A new cluster in memory grants no lock while a holder of the earlier cluster still runs")
    func earlierHolder() async throws {
        try await withCluster(of: 1) { nodes in
            let earlier = Scopes(in: nodes[0].configuration.cluster, holdTimeout: .seconds(3600)) { .zero }
            let lock = try await earlier.run(grant(1), of: "x") {
                let lock = try await nodes[0].lock("x")
                #expect(await code { _ = try await lock.acquire(timeout: .milliseconds(300)) } == .timedOut)
                return lock
            }
            try await lock.withLock { _ in }
        }
    }

    @Test("Coordination is durable by default on a node with a data directory", arguments: [true, false])
    func durableByDefault(hasDirectory: Bool) async throws {
        try await withTestCluster(of: 1, durable: hasDirectory) { cluster in
            #expect(try await cluster["a"].coordination().counter("x").add() == 1)
            try await cluster.restart()
            #expect(try await cluster["a"].coordination().counter("x").add() == (hasDirectory ? 2 : 1))
        }
    }

    @Test("A survivor keeps the values in memory, frees the locks of the earlier members, and grants greater tokens")
    func survivor() async throws {
        var options = Coordination.Options()
        options.grace = .milliseconds(500)
        try await withTestCluster(of: 3, configure: { $0.failureTimeout = .milliseconds(500) }) { cluster in
            let shared = try await coordinations(of: cluster.names.map { try cluster[$0] }, options)
            let held = try await shared[1].lock("x").acquire()
            #expect(try await shared[1].counter("x").add() == 1)
            try await cluster.crash(["b", "c"])
            try await cluster.start(["b", "c"])
            let again = try await cluster["c"].coordination()
            #expect(try await again.counter("x").add() == 2)
            #expect(try await again.lock("x").withLock { $0 } > held.token)
        }
    }
}
