extension Coordination {
    /// A lock that one task of the cluster has at a time.
    ///
    /// ```swift
    /// try await node.lock("runway-3").withLock { token in
    ///     try await storage.write(plan, token: token)
    /// }
    /// ```
    ///
    /// Tasks get it in the order in which they asked, whatever their members. It is free again when the closure ends, or
    /// when the holder's member leaves, dies or has been cut off for a while (``Coordination/Options/grace``). A client's
    /// lock is free when the client closes or its session ends.
    public struct Lock: Sendable {
        private let gate: SharedGate

        init(_ coordination: Coordination, _ name: String) {
            gate = SharedGate(coordination: coordination, key: "lock/\(name)", capacity: 1)
        }

        /// Waits for the lock and runs a closure under it.
        ///
        /// The closure runs in the caller's isolation, so it may change local variables and the properties of the calling actor. It
        /// is cancelled with the caller, and when the lock may have passed to another holder; it should end soon then.
        ///
        /// - Parameters:
        ///   - timeout: How long to wait for the turn: zero takes the lock only if it is free, and nil waits for ever. With zero,
        ///     the update that asks ends after the node's `callTimeout`. Any other wait goes on when the node joins again.
        ///   - body: Receives the token of this turn.
        /// - Throws: `LockstepError.Code.timedOut`, `LockstepError.Code.reentrant`, or
        ///   `LockstepError.Code.lost` if the closure was cancelled because the lock was lost; another `LockstepError`;
        ///   `CancellationError`; or the closure's error.
        public nonisolated(nonsending) func withLock<Value>(
            timeout: Duration? = nil, _ body: nonisolated(nonsending) (FencingToken) async throws -> Value
        ) async throws -> Value {
            try await gate.during(weight: 1, isExclusive: true, within: timeout, body)
        }

        /// Waits for the lock, which is kept until it is released.
        ///
        /// - Throws: As ``withLock(timeout:_:)``.
        public func acquire(timeout: Duration? = nil) async throws -> Hold {
            try await gate.enter(weight: 1, within: timeout)
        }
    }

    /// The lock of a name, which is the same on all members.
    public func lock(_ name: String) -> Lock { Lock(self, name) }
}
