/// A lock that many readers have at a time, or one writer.
///
/// Tasks get the lock in the order in which they asked. So readers wait behind a writer that came before them, and no
/// writer waits for ever.
public struct ReadWriteLock: Sendable {
    /// More readers than this wait for each other.
    private static let readersMax = 1 << 30

    private let gate: SharedGate

    init(_ coordination: Coordination, _ name: String) {
        gate = SharedGate(coordination: coordination, key: "readWriteLock/\(name)", capacity: Self.readersMax)
    }

    /// Waits until no writer holds the lock, and runs `body` as a reader. See ``Coordination/Lock/withLock(timeout:_:)``.
    public nonisolated(nonsending) func withReadLock<Value>(
        timeout: Duration? = nil, _ body: nonisolated(nonsending) (FencingToken) async throws -> Value
    ) async throws -> Value {
        try await gate.during(weight: 1, isExclusive: true, within: timeout, body)
    }

    /// Waits until the lock is free, and runs `body` as its writer. See ``Coordination/Lock/withLock(timeout:_:)``.
    ///
    /// A task cannot upgrade a read lock to a write lock: it must release the read lock first.
    public nonisolated(nonsending) func withWriteLock<Value>(
        timeout: Duration? = nil, _ body: nonisolated(nonsending) (FencingToken) async throws -> Value
    ) async throws -> Value {
        try await gate.during(weight: Self.readersMax, isExclusive: true, within: timeout, body)
    }
}

extension Coordination {
    /// The read-write lock of a name, which is the same on all members.
    public func readWriteLock(_ name: String) -> ReadWriteLock { ReadWriteLock(self, name) }
}
