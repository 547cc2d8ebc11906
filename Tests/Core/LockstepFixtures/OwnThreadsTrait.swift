import LockstepCoreTesting
import Testing

/// Keeps tests that block, such as those that wait for a child process, away from the threads that all other tests need.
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
