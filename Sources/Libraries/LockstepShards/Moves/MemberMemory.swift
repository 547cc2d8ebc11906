import Synchronization

/// Asks all members of a sharded actor how much memory they have left.
final class MemberMemory: Sendable {
    private let map: ShardMap.Handle

    init(_ map: ShardMap.Handle) { self.map = map }

    /// Returns the bytes by which the tightest member is below its memory limit. Throws unless every member answers.
    func leastSpareBytes(within timeout: Duration) async throws -> Int {
        try await outlivingMembers(until: timeout.deadline) {
            do {
                return try await map.all.spareMemoryBytes().map { try $0.value }.min() ?? .max
            } catch let error as LockstepError where error.isUnavailable {
                throw LockstepError(
                    .noAnswer,
                    "The resize needs the free memory of every member, and a member has not reported it. \(error.message)",
                    cause: error)
            }
        }
    }

    /// Does the same on a thread that may block. Returns 0 unless every member answers.
    func waitForLeastSpareBytes() -> Int {
        let bytes = Atomic(0)
        let ask: @Sendable () async throws -> Void = { [self] in
            bytes.store(try await leastSpareBytes(within: map.group.usualTimeout), ordering: .releasing)
        }
        // After an error the move stops, and the resize reports that it has to run again.
        try? BlockingThread.wait { done in
            Task.detached {
                defer { done(nil) }
                try await ask()
            }
        }
        return bytes.load(ordering: .acquiring)
    }
}
