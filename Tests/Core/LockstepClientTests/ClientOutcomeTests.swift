import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("The outcome of a client's update", .timeLimit(.minutes(2)))
struct ClientOutcomeTests {
    private let cluster = ClusterFixture(size: 3)

    @Test("Clients and members can look up the outcome of an update that timed out")
    func afterADeadline() async throws {
        let latch = Latch.named(#function)
        defer { latch.open() }
        let nodes = try await cluster.found()
        let members = try await hostEverywhere("slow", on: nodes, options: onDedicatedThread()) {
            Slow(actorSystem: $0)
        }
        let client = try await cluster.connect()
        let slow = try await client.group(Slow.self, "slow")
        let ofMember = try await members[0].pipeline.pass(#function)
        try await latch.waitForArrivals(3)
        var id: CallID?
        // A call that was not sent before its deadline has no unknown outcome.
        while id == nil {
            id = await #expect(throws: LockstepError.self) { try await slow.within(.milliseconds(50)).append(7) }?
                .callID
        }
        latch.open()
        let outcome = try await slow.group.outcome(of: try #require(id))
        #expect(try await members[2].group.outcome(of: try #require(id)) == outcome)
        #expect(try await slow.numbers() == [.executed: [0, 7], .notExecuted: [0]][outcome])
        #expect(try await slow.group.outcome(of: try #require(ofMember.id)) == .executed)
        await client.close()
        #expect(try await members[2].group.outcome(of: try #require(id)) == .unknown)
        await leave(nodes)
    }

    @Test(
        "Outcomes are correct under random cancellations and deadlines while a member dies", arguments: [false, true])
    func underRandomCancellations(spreadsCalls: Bool) async throws {
        let nodes = try await cluster.found()
        let ledgers = try await hostLedger(on: nodes)
        let client = try await cluster.connect()
        let ledger = try await client.group(Ledger.self, "ledger", through: spreadsCalls ? .roundRobin : .first)
        let executed = try await withThrowingTaskGroup(of: [String].self) { group in
            for caller in 0..<80 as Range<UInt64> {
                group.addTask {
                    var random = SeededRandom(seed: caller)
                    var executed = [String]()
                    for round in 0..<25 {
                        if caller == 0, round == 12 { await nodes[0].membership.leave(isAbrupt: true) }
                        let line = "\(caller)/\(round)"
                        if try await note(line, in: ledger, disturbedBy: &random) { executed.append(line) }
                    }
                    return executed
                }
            }
            return try await group.reduce([], +)
        }
        #expect(try await ledgers[1].lines().sorted() == executed.sorted())
        #expect((1..<2000).contains(executed.count))
        await client.close()
        await leave(nodes)
    }

    /// Makes an update that may be cancelled or run out of time; returns true if the client learns that it has run.
    private func note(_ line: String, in ledger: Ledger.Handle, disturbedBy random: inout SeededRandom) async throws
        -> Bool
    {
        let delay = Duration.microseconds(random.pick([0, 10, 100, 1_000, 5_000]))
        let handle = random.oneIn(3) ? ledger.within(delay) : ledger
        let isPipelined = random.oneIn(2)
        let call = Task {
            if isPipelined { try await handle.pipeline.note(line).value } else { try await handle.note(line) }
        }
        if random.oneIn(2) {
            try await Task.sleep(for: delay)
            call.cancel()
        }
        guard case .failure(let failure) = await call.result else { return true }
        guard let error = failure as? LockstepError, error.code == .outcomeUnknown else { return false }
        let outcome = try await ledger.group.outcome(of: try #require(error.callID))
        #expect(outcome == .executed || outcome == .notExecuted)
        return outcome == .executed
    }
}
