extension ReplicatedActor {
    /// Runs `body` in the isolation of the actor, on the thread of its poller or dedicated thread.
    ///
    /// `assumeIsolated` does the same, but asks the Swift runtime for the current executor, which takes longer than a
    /// call. A poller's check only compares two words.
    package nonisolated func inIsolation<Value>(_ body: (isolated Self) throws -> Value) rethrows -> Value {
        actorSystem.checkIsolated()
        return try inIsolationOfItsMaker(body)
    }

    /// Runs `body` in the actor's isolation on any thread, for an instance that only its creator knows yet.
    @inlinable
    package nonisolated func inIsolationOfItsMaker<Value>(_ body: (isolated Self) throws -> Value) rethrows -> Value {
        typealias Unchecked = (Self) throws -> Value
        return try withoutActuallyEscaping(body) { try unsafeBitCast($0, to: Unchecked.self)(self) }
    }
}
