import Lockstep

extension Coordination {
    /// A counting semaphore whose permits all members share.
    ///
    /// ```swift
    /// try await coordination.semaphore("uploads", permits: 8).withPermits(2) { try await upload(large) }
    /// ```
    ///
    /// Tasks get permits in the order in which they asked: a request for one waits behind an earlier request for many.
    public struct Semaphore: Sendable {
        private let gate: SharedGate

        init(_ coordination: Coordination, _ name: String, permits: Int) throws {
            guard permits > 0 else {
                throw LockstepError(.invalid, "A semaphore must have 1 permit or more, and \"\(name)\" has \(permits).")
            }
            gate = SharedGate(coordination: coordination, key: "semaphore/\(name)", capacity: permits)
        }

        /// Waits for permits and runs a closure that needs them. See ``Coordination/Lock/withLock(timeout:_:)``.
        ///
        /// - Throws: Also `LockstepError.Code.differs` if the semaphore is in use with another number of permits.
        public nonisolated(nonsending) func withPermits<Value>(
            _ count: Int = 1, timeout: Duration? = nil, _ body: nonisolated(nonsending) () async throws -> Value
        ) async throws -> Value {
            try check(count)
            return try await gate.during(weight: count, isExclusive: false, within: timeout) { _ in try await body() }
        }

        /// Waits for permits, which are kept until they are released.
        public func acquire(_ count: Int = 1, timeout: Duration? = nil) async throws -> Hold {
            try check(count)
            return try await gate.enter(weight: count, within: timeout)
        }

        private func check(_ count: Int) throws {
            guard (1...gate.capacity).contains(count) else {
                throw LockstepError(
                    .invalid,
                    "The request for \"\(gate.key)\" is for \(count) permits; it must be for 1 to \(gate.capacity)."
                )
            }
        }
    }

    /// Returns the named semaphore. All concurrent users must pass the same number of permits.
    ///
    /// - Throws: `LockstepError.Code.invalid` for less than one permit.
    public func semaphore(_ name: String, permits: Int) throws -> Semaphore {
        try Semaphore(self, name, permits: permits)
    }
}
