import Glibc
import LockstepCoreTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepFixtures

@Suite("Process termination", .onOwnThreads, .timeLimit(.minutes(2)))
struct TerminationTests {
    @Test("`Node.run` returns on SIGTERM, and the process exits cleanly")
    func leavesAndLetsItEnd() async {
        await #expect(processExitsWith: .success) {
            let node = try await Node.join(NodeConfiguration(cluster: "first-\(getpid())", name: "a", expecting: 1))
            async let stay: Void = node.run()
            while !Termination.isAwaited.load(ordering: .relaxed) { try await Task.yieldUnlessCancelled() }
            kill(getpid(), SIGTERM)
            try await stay
        }
    }
}
