import Glibc
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

/// Makes the updates of one replica slow for as long as a test wants that.
private final class Brake: Sendable {
    /// The number of the update from which the replica is slow.
    let slowFrom = Atomic<Int>(0)
    /// The number of the last update that the replica has begun.
    let reached = Atomic<Int>(0)

    func pass(_ number: Int) {
        reached.store(number, ordering: .relaxed)
        guard number >= slowFrom.load(ordering: .relaxed) else { return }
        let end = Duration.milliseconds(10).deadline
        while now() < end { usleep(1000) }
    }

    func wait(until number: Int) async throws {
        while reached.load(ordering: .relaxed) < number { try await Task.sleep(for: .milliseconds(1)) }
    }
}

@Replicated
private distributed actor Steps {
    @Local private var brake: Brake? = nil
    private var count = 0

    init(_ brake: Brake?, actorSystem: LockstepSystem) {
        self.actorSystem = actorSystem
        self.brake = brake
    }

    distributed func step() {
        count += 1
        brake?.pass(count)
    }

    @Query
    distributed func total() -> Int { count }
}

@Suite("A member that replays its log", .timeLimit(.minutes(2)))
struct ReplayStallTests {
    private func step(_ steps: Steps.Handle, times: Int) async throws {
        var calls: [Call<Void>] = []
        for _ in 0..<times { calls.append(try await steps.pipeline.step()) }
        for call in calls { try await call.value }
    }

    @Test("The other members serve while a member replays its log, and while it runs the updates that came meanwhile")
    func othersServe() async throws {
        try await DurableCluster.with { cluster in
            func host(on node: Node, _ brake: Brake? = nil) async throws -> Steps.Handle {
                try await node.host("steps", options: DurableCluster.options) { Steps(brake, actorSystem: $0) }
            }
            var handles: [Steps.Handle] = []
            for node in try await cluster.start("abc") { handles.append(try await host(on: node)) }
            try await step(handles[0], times: 1000)
            await cluster.crash("c")

            let brake = Brake()
            let restarted = try await host(on: cluster.start("c")[0], brake)
            try await brake.wait(until: 1)
            try await step(handles[0], times: 1000)
            #expect(brake.reached.load(ordering: .relaxed) < 1000)

            brake.slowFrom.store(1001, ordering: .relaxed)
            try await brake.wait(until: 1001)
            try await step(handles[0], times: 1)
            #expect(brake.reached.load(ordering: .relaxed) < 2000)

            async let own: Void = restarted.step()
            brake.slowFrom.store(.max, ordering: .relaxed)
            try await own
            #expect(try await restarted.total() == 2002)
        }
    }
}
