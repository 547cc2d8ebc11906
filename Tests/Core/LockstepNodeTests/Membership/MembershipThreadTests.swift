import Glibc
import LockstepFabric
import Logging
import Testing

@testable import Lockstep
@testable import LockstepFixtures

@Suite("The thread of the membership", .timeLimit(.minutes(1)))
struct MembershipThreadTests {
    @Test("A join error names the system call that kept the membership from starting")
    func failsToStart() async throws {
        let configuration = ClusterFixture(size: 1).configuration("a")
        var resources = try NodeResources(configuration)
        resources.holdLife = { _ in throw FabricError.system("set_robust_list", EPERM, mend: "Allow the call.") }
        let error = await #expect(throws: LockstepError.self) {
            try await Membership.join(
                configuration, resources, deadline: JoinDeadline(configuration), logger: LogLines().logger)
        }
        #expect(error?.code == .unsupportedHost)
        #expect(error?.message.contains("set_robust_list") == true)
    }

    @Test("The membership answers its callers while its node leaves, and afterwards")
    func answersAfterTheEnd() async throws {
        let node = try await ClusterFixture(size: 1).found()[0]
        await withTaskGroup { tasks in
            for _ in 0..<8 { tasks.addTask { for _ in 0..<200 { _ = await node.membership.changes } } }
            await node.leave()
        }
        #expect(await code { try await node.membership.forget(["b"]) } == .notMember)
    }

    @Test("A task that calls the membership does not resume on the membership's thread")
    func callersLeaveTheThread() async throws {
        let node = try await ClusterFixture(size: 1).found()[0]
        let thread = await { (_: isolated Membership) in currentThread() }(node.membership)
        _ = await node.membership.changes
        #expect(currentThread() != thread)
        await node.leave()
    }
}
