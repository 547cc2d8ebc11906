import Glibc
import LockstepFabric
import Testing

@testable import Lockstep

@Suite("The thread of the membership", .timeLimit(.minutes(1)))
struct MembershipDriverTests {
    @Test("reports the system call that keeps it from starting")
    func failsToStart() async throws {
        let region = try SharedMemoryRegion(name: "test", size: 1 << 20)
        let joined = PendingReply()
        try MembershipDriver(region: region).start {
            throw FabricError.system("set_robust_list", EPERM, mend: "Allow the call.")
        } orElse: {
            joined.fail($0)
        }
        #expect(await code { try await joined.value(as: Void.self) } == .unsupportedHost)
    }
}
