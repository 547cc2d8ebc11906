import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

/// On one host the last node would go on alone.
@Suite("A node without a majority", .timeLimit(.minutes(2)))
struct NoMajorityTests {
    private let cluster = {
        var cluster = ClusterFixture(size: 3, seeds: NodeAddress.free(3))
        cluster.failureTimeout = .milliseconds(300)
        cluster.callTimeout = .seconds(1)
        return cluster
    }()

    /// Ends all nodes but the first, and returns how many deposits succeeded until one failed.
    private func endOthers(of nodes: [Node], _ ledger: Ledger.Handle) async -> Int {
        for node in nodes[1...] { await node.membership.leave(isAbrupt: true) }
        var acknowledged = 0
        while await code(of: { _ = try await ledger.deposit(1, to: "x") }) == nil { acknowledged += 1 }
        return acknowledged
    }

    /// No next view can be decided, and each call ends all the same.
    @Test("A node without a majority times out ordered calls and answers local queries")
    func endsEveryCallAtItsDeadline() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        let acknowledged = await endOthers(of: nodes, ledgers[0])
        let ledger = ledgers[0]
        let ended = [LockstepError.Code.outcomeUnknown, .notExecuted]
        for _ in 0..<3 {
            async let update = code { _ = try await ledger.deposit(1, to: "x") }
            async let query = code { _ = try await ledger.balance(of: "x") }
            // It may not even get room.
            let posted = await code { _ = try await ledger.pipeline.deposit(1, to: "x").value }
            for code in await [update, query, posted] { #expect(code.map(ended.contains) == true) }
        }
        // A local query needs no majority. Each of the seven deposits with an unknown outcome may have run.
        let balance = try await ledger.reading(.local).balance(of: "x")
        #expect((acknowledged...acknowledged + 7).contains(balance))
        await leave(nodes)
    }

    @Test("A node without a majority tells its clients, refuses their updates, and answers their local queries")
    func tellsItsClients() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        var configuration = cluster.clientConfiguration
        configuration.callTimeout = .seconds(30)
        configuration.failureTimeout = .seconds(1)
        let client = try await Client.connect(configuration)
        let ledger = try await client.group(Ledger.self, "ledger")
        _ = await endOthers(of: nodes, ledgers[0])
        var error: LockstepError?
        // The first update may still reach the node before the client has been told.
        while error?.message.contains("has no majority") != true || error?.code != .notExecuted {
            error = await #expect(throws: LockstepError.self) {
                _ = try await ledger.within(.milliseconds(100)).deposit(1, to: "y")
            }
            try Task.checkCancellation()
        }
        #expect(try await ledger.reading(.local).balance(of: "y") == 0)
        await client.close()
        await leave(nodes)
    }

    @Test("A node without a majority names the silent members, and gives the safe advice first")
    func tellsTheTruth() async throws {
        // Of three members, the last two could form a view before the second of them ends.
        let cluster = ClusterFixture(size: 2, seeds: NodeAddress.free(2), failureTimeout: .milliseconds(300))
        let nodes = try await cluster.found()
        _ = try await hostLedger(on: nodes)
        await nodes[1].membership.leave(isAbrupt: true)
        try await cluster.log.wait(for: "less than a majority", OutageAdvice.text)
        var report = await nodes[0].report()
        while report.silent.isEmpty || report.hearsMajority {
            try await Task.sleep(for: .milliseconds(20))
            report = await nodes[0].report()
        }
        #expect(
            report.problems.first?.text.hasPrefix("This node does not hear \"b\", so it has no majority") == true
        )
        #expect(report.problems.first?.advice.hasPrefix("Start the missing nodes or repair the network") == true)
        let status = try await nodes[0].status
        #expect(status.members.map(\.isHeard) == [true, false])
        #expect(status.tolerance?.failures == 0)
        await leave(nodes)
    }

    /// Nothing else wakes the poller between the calls.
    @Test("Consecutive calls without a majority each end at their deadline")
    func endsCallsThatComeOneByOne() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        _ = await endOthers(of: nodes, ledgers[0])
        for _ in 0..<3 {
            let code = await code { _ = try await ledgers[0].deposit(1, to: "x") }
            #expect(code == .outcomeUnknown || code == .notExecuted)
        }
        await leave(nodes)
    }

    /// The calls need more room than the ring has.
    @Test("Calls that wait for ring space without a majority end at their deadline")
    func endsCallsThatWaitForRoom() async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        _ = await endOthers(of: nodes, ledgers[0])
        let ledger = ledgers[0]
        await withTaskGroup(of: LockstepError.Code?.self) { group in
            for _ in 0..<100 {
                group.addTask { await code { _ = try await ledger.store(Array(repeating: 1, count: 60_000)) } }
            }
            for await code in group { #expect(code == .outcomeUnknown || code == .notExecuted) }
        }
        await leave(nodes)
    }
}
