import Synchronization

/// Asks all members of a sharded actor how much memory they have left, and shares that memory among the moves of this member's shards.
final class MemberMemory: Sendable {
    /// The time for which the memory of a move counts as reusable.
    private static let reuseTime = Duration.seconds(60)

    /// The memory of one move, which no other move gets while this object lives.
    final class Reservation: Sendable {
        private let release: @Sendable () -> Void

        fileprivate init(release: @escaping @Sendable () -> Void) { self.release = release }

        deinit { release() }
    }

    private struct State {
        var reservedBytes = 0
        /// The usable memory before the first of the present reservations. Later reports already count a part of those moves.
        var budgetBytes = 0
        /// The memory that the largest recent move has needed, and the end of its ``reuseTime``.
        var recentMove: (bytes: Int, deadline: Int64) = (0, 0)

        var recentBytes: Int { now() < recentMove.deadline ? recentMove.bytes : 0 }
    }

    private let map: ShardMap.Handle
    private let state = Mutex(State())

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

    /// Reserves the memory of a move; nil if the moves under way have left too little of `usableBytes`.
    func reserve(_ bytes: Int, of usableBytes: Int) -> Reservation? {
        state.withLock { state in
            if state.reservedBytes == 0 { state.budgetBytes = usableBytes }
            guard state.reservedBytes + bytes <= state.budgetBytes else { return nil }
            state.reservedBytes += bytes
            return Reservation { [weak self] in self?.release(bytes) }
        }
    }

    private func release(_ bytes: Int) {
        state.withLock { state in
            state.reservedBytes -= bytes
            state.recentMove = (max(state.recentBytes, bytes), Self.reuseTime.deadline)
        }
    }

    /// Blocks until it knows the memory that the next move may take. Returns 0 unless every member answers.
    ///
    /// About half of a move's memory stays with the allocator and in buffers, and serves the next move. If that memory counted as
    /// used, a resize would stop at its second large entry.
    func waitForUsableBytes() -> Int {
        let reusable = state.withLock { $0.recentBytes / 2 }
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
