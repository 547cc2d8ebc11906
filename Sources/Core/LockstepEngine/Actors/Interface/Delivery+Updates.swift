extension Delivery {
    /// Returns false, and fails the call, if the group has no room for work that the method may leave. It then runs on no replica.
    public mutating func admits(_ work: DeferredWork, in system: LockstepSystem) -> Bool {
        guard let refusal = system.refusal(ofMethodLeaving: work, isDueTimer: isDueTimer) else { return true }
        fail(refusal)
        return false
    }

    /// Runs an update. The call fails if the update has requested work that could not be left.
    @inlinable
    public mutating func reply<Result: Codable & Sendable>(in system: LockstepSystem, _ body: () throws -> Result) {
        do {
            try system.beginMethod(method, isDueTimer: isDueTimer)
            let result = try body()
            if let failure = system.endMethod() { return fail(failure) }
            if isAwaited { give(result) }
        } catch {
            fail(system.endMethod() ?? error)
        }
    }

    /// Runs an update without a result.
    @inlinable
    public mutating func reply(in system: LockstepSystem, _ body: () throws -> Void) {
        do {
            try system.beginMethod(method, isDueTimer: isDueTimer)
            try body()
            if let failure = system.endMethod() { return fail(failure) }
            if isAwaited { give() }
        } catch {
            fail(system.endMethod() ?? error)
        }
    }
}
