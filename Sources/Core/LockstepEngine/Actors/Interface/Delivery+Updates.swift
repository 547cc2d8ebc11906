extension Delivery {
    /// Returns false, and fails the call, if the group has no room for work that the method may leave. It then runs on no replica.
    public mutating func admits(_ work: DeferredWork, in system: LockstepSystem) -> Bool {
        guard let refusal = system.refusal(ofMethodLeaving: work, isDueTimer: isDueTimer) else { return true }
        fail(refusal)
        return false
    }

    @usableFromInline
    func begin(in system: LockstepSystem) throws(LockstepError) { try system.beginMethod(self) }

    /// Returns a hash of the method and its arguments, or of the method and the key of an actor by key, which is its first argument.
    func subject(byKey: Bool) -> UInt64 {
        var key = WireReader(reader.buffer)
        // The arguments have been decoded, so the key can be skipped.
        let end = byKey && (try? key.skip()) != nil ? key.offset : reader.buffer.count
        return StableHash.of(UnsafeRawBufferPointer(rebasing: reader.buffer[..<end]), seed: UInt64(method))
    }

    /// Runs an update. The call fails if the update has requested work that could not be left.
    @inlinable
    public mutating func reply<Result: Codable & Sendable>(in system: LockstepSystem, _ body: () throws -> Result) {
        do {
            try begin(in: system)
            let result = try body()
            if let failure = system.endMethod() { return fail(failure, in: system) }
            if system.resultsHash != nil { system.noteForComparison(result) }
            if isAwaited { give(result) }
        } catch {
            fail(system.endMethod() ?? error, in: system)
        }
    }

    /// Runs an update without a result.
    @inlinable
    public mutating func reply(in system: LockstepSystem, _ body: () throws -> Void) {
        do {
            try begin(in: system)
            try body()
            if let failure = system.endMethod() { return fail(failure, in: system) }
            if isAwaited { give() }
        } catch {
            fail(system.endMethod() ?? error, in: system)
        }
    }

    @usableFromInline
    mutating func fail(_ error: any Error, in system: LockstepSystem) {
        system.noteForComparison(thrown: error)
        fail(error)
    }
}

extension Error {
    /// The name of the error's type or case. The rest of a description may differ between processes.
    var comparableName: String { String("\(self)".prefix { $0.isLetter || $0.isNumber }) }
}
