import Lockstep
import LockstepTesting
import Testing

@testable import LockstepBench

@Suite("The doctor of a cluster", .timeLimit(.minutes(1)))
struct ClusterDoctorTests {
    @Test("The doctor names the member that a group waits for, and exits with code 1")
    func doctor() async throws {
        try await withCluster(of: 2) { nodes in
            _ = try await nodes[0].host("counter") { CallCounter(actorSystem: $0) }
            let run = try await CommandRun("doctor", "--cluster", nodes[0].configuration.cluster)
            #expect(run.status == .code(1))
            #expect(run.lines.contains { $0.hasSuffix("It waits for b to host it.") }, "\(run.text)")
        }
    }
}
