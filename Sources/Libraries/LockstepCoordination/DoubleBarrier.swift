import Lockstep

/// A piece of work that a number of tasks begin together and end together.
///
/// ```swift
/// try await coordination.doubleBarrier("import", parties: 3).run { try await importPart() }
/// ```
public struct DoubleBarrier: Sendable {
    private let coordination: Coordination
    private let key: String
    private let parties: Int

    init(_ coordination: Coordination, _ name: String, _ parties: Int) throws {
        guard parties > 0 else {
            throw LockstepError(.invalid, "A barrier must have 1 party or more, and \"\(name)\" has \(parties).")
        }
        self.coordination = coordination
        key = "doubleBarrier/\(name)"
        self.parties = parties
    }

    /// Waits until all parties have arrived, runs `body`, and waits until all have finished.
    ///
    /// A party that dies before all have arrived frees its place; one that dies later, throws or is cancelled is no
    /// longer awaited. The closure is cancelled like that of ``Coordination/Lock/withLock(timeout:_:)``.
    ///
    /// - Parameter timeout: How long to wait for the others to come; nil for ever.
    /// - Throws: As ``Barrier/wait(timeout:)``; `LockstepError.Code.full` if all parties are inside already; or
    ///   the closure's error.
    public nonisolated(nonsending) func run<Value>(
        timeout: Duration? = nil, _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        let coordinator = coordination.coordinator
        let key = key
        let quit: @Sendable (Ticket) async throws -> Void = { try await coordinator.quit(key, ticket: $0) }
        let began = try await coordination.turn(
            at: key, within: timeout, recovery: .reclaim,
            { try await coordinator.begin(key, parties: parties, ticket: $0) }, withdraw: quit)
        do {
            let value = try await coordination.scopes.run(began, of: key, body)
            _ = try await coordination.turn(
                at: key, within: nil, { try await coordinator.end(key, began: began.ticket, ticket: $0) },
                withdraw: quit)
            return value
        } catch {
            await coordination.giveBack { try await quit(began.ticket) }
            throw error
        }
    }
}

extension Coordination {
    /// Returns the named double barrier. All callers must pass the same number of parties.
    ///
    /// - Throws: `LockstepError.Code.invalid` for less than one party.
    public func doubleBarrier(_ name: String, parties: Int) throws -> DoubleBarrier {
        try DoubleBarrier(self, name, parties)
    }
}
