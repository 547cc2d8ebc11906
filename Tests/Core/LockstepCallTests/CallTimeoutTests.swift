import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("A handle with a timeout of its own", .timeLimit(.minutes(1)))
struct CallTimeoutTests {
    @Test("A handle's own timeout ends its calls on a member")
    func endsItsCallsOnAMember() async throws {
        try await withCluster(of: 1) { nodes in
            let latch = Latch.named(#function)
            defer { latch.open() }
            let slow = try await nodes[0].host("slow", options: onDedicatedThread()) { Slow(actorSystem: $0) }
            try await expectToGiveUp(slow, latch: #function)
            latch.open()
            #expect(try await slow.numbers() == [1, 0, 2])
        }
    }

    @Test("A handle's own timeout ends its calls on a client")
    func endsItsCallsInAClient() async throws {
        try await withCluster(of: 1) { nodes in
            let latch = Latch.named(#function)
            defer { latch.open() }
            _ = try await nodes[0].host("slow", options: onDedicatedThread()) { Slow(actorSystem: $0) }
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            let slow = try await client.group(Slow.self, "slow")
            try await expectToGiveUp(slow, latch: #function)
            latch.open()
            #expect(try await slow.numbers().starts(with: [1, 0]))
            await client.close()
        }
    }

    /// Other calls through the same handle have the usual time.
    private func expectToGiveUp(_ slow: Slow.Handle, latch: String) async throws {
        let hasty = slow.within(.milliseconds(50))
        _ = try await slow.append(1)
        #expect(await code { _ = try await hasty.pass(latch) } == .outcomeUnknown)
        #expect(await code { _ = try await hasty.append(2) } == .outcomeUnknown)
        let unanswered = await code { _ = try await hasty.reading(.linearizable).numbers() }
        #expect(unanswered == .notExecuted || unanswered == .noAnswer)
    }
}
