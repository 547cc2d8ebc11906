// A replica in the caller's process passes a method's error as it is, and any other replica encodes the error. A caller by key cannot
// know which replica answers, so each error takes the encoded way.

extension ReplyOutcome {
    /// Returns the outcome with its error as that arrives from another process: `methodThrew`, unless the error is `Codable` and not private.
    /// A `LockstepError` keeps its type and code on both ways.
    func portable(in scope: ReferenceScope) -> ReplyOutcome {
        guard let error, !(error is LockstepError), !(error is Redirection) else { return self }
        return ReplyOutcome(EncodedOutcome(EncodedAnswer(failure: error)), in: scope)
    }
}

extension PendingReply {
    /// Returns the result of an answered query, or throws its error as ``ReplyOutcome/portable(in:)`` has it.
    nonisolated(nonsending) func portableValue<Value: Sendable>(in scope: ReferenceScope) async throws -> Value {
        guard let failure else { return try await value() }
        try Task.checkCancellation()
        return try ReplyOutcome(error: failure).portable(in: scope).value()
    }
}
