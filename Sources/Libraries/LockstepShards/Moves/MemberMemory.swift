import Synchronization

/// Asks all members of a sharded actor how much memory they have left.
final class MemberMemory: Sendable {
    /// The time for which the memory of a move counts as reusable.
    private static let reuseTime = Duration.seconds(60)

    private let map: ShardMap.Handle
    /// The memory that the largest recent move has needed, and the end of its ``reuseTime``.
    private let recentMove = Mutex<(bytes: Int, deadline: Int64)>((0, 0))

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

    func noteMove(needing bytes: Int) {
        recentMove.withLock { $0 = (now() < $0.deadline ? max($0.bytes, bytes) : bytes, Self.reuseTime.deadline) }
    }

    /// Blocks until it knows the memory that the next move may take. Returns 0 unless every member answers.
    ///
    /// About half of a move's memory stays with the allocator and in buffers, and serves the next move. If that memory counted as
    /// used, a resize would stop at its second large entry.
    func waitForUsableBytes() -> Int {
        let reusable = recentMove.withLock { now() < $0.deadline ? $0.bytes / 2 : 0 }
        let bytes = Atomic(0)
        let ask: @Sendable () async throws -> Void = { [self] in
            let spare = try await leastSpareBytes(within: map.group.usualTimeout)
            bytes.store(spare + min(reusable, .max - spare), ordering: .releasing)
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
