import LockstepCoreTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane

private enum Caller {
    @TaskLocal static var name = "none"
}

private let seen = Mutex<[String]>([])

/// An actor for testing task-local values: those of the calling task are bound on one member only.
@Replicated
distributed actor Forgetful {
    enum Effect: Codable, Sendable { case remember }

    distributed func note() -> String {
        perform(.remember)
        return Caller.name
    }
}

@Suite("Task-local values", .serialized, .timeLimit(.minutes(1)))
struct TaskLocalTests {
    /// The caller's task runs the update itself if the node's thread sleeps, or is its own.
    @Test("Updates and effects do not see the caller's task-local values")
    func areSeenByNoUpdateAndNoEffect() async throws {
        try await withCluster(of: 1) { nodes in
            seen.withLock { $0 = [] }
            let group = try await nodes[0].host(
                "forgetful", performing: { _, _ in seen.withLock { $0.append(Caller.name) } }
            ) {
                Forgetful(actorSystem: $0)
            }
            for executor in [nil, nodes[0].executor] {
                try await Caller.$name.withValue("caller") {
                    try await withTaskExecutorPreference(executor) {
                        for _ in 0..<20 {
                            #expect(try await group.note() == "none")
                            #expect(Caller.name == "caller")
                            // The thread goes to sleep.
                            try await Task.sleep(for: .milliseconds(1))
                        }
                    }
                }
            }
            while try await group.group.status().outbox > 0 { try await Task.yieldUnlessCancelled() }
            #expect(seen.withLock { $0 } == Array(repeating: "none", count: 40))
        }
    }
}
