import Distributed
import Lockstep
import LockstepTestSupport
import LockstepTesting
import Testing

@Replicated
private distributed actor Doorbell {
    private var rings = 0

    distributed func ring() { rings += 1 }
}

@Suite("The doctor of a cluster", .timeLimit(.minutes(1)))
struct ClusterDoctorTests {
    @Test("The doctor names the member that a group waits for, and exits with code 1")
    func doctor() async throws {
        try await withCluster(of: 2) { nodes in
            _ = try await nodes[0].host("doorbell") { Doorbell(actorSystem: $0) }
            let run = try await CommandRun("doctor", "--cluster", nodes[0].configuration.cluster)
            #expect(run.status == .code(1))
            #expect(run.lines.contains { $0.hasSuffix("It waits for b to host it.") }, "\(run.text)")
        }
    }
}
