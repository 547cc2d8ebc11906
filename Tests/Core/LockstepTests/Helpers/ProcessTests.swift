import LockstepTesting
import Testing

/// Tests with processes of their own: the children of exit tests, which find the cluster by their parent's process ID.
@Suite("Processes", .onOwnThreads, .timeLimit(.minutes(2)))
enum ProcessTests {}

/// Keeps tests that block away from the threads that all others need.
struct OwnThreadsTrait: SuiteTrait, TestTrait, TestScoping {
    let isRecursive = true

    func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        try await withTaskExecutorPreference(OwnThreads()) { try await function() }
    }
}

extension Trait where Self == OwnThreadsTrait {
    static var onOwnThreads: OwnThreadsTrait { OwnThreadsTrait() }
}
