import Lockstep

/// A place where a number of tasks wait for each other, again and again.
///
/// ```swift
/// let barrier = try coordination.barrier("step", parties: 3)
/// for step in steps {
///     try await perform(step)
///     try await barrier.wait()
/// }
/// ```
///
/// When the last party arrives, all continue, and the next generation begins. Parties are released at one position of
/// the order: all of a generation, or none.
public struct Barrier: Sendable {
    /// The effect on the waiting parties when one of them dies, is cancelled or gives up.
    public enum Departure: Sendable, Hashable {
        /// The waiting parties get `LockstepError.Code.broken`, and the next generation begins. Use this when
        /// parties depend on each other.
        case breaks
        /// The others keep waiting, and another party may take the free place.
        case isForgotten
    }

    private let coordination: Coordination
    private let key: String
    private let parties: Int
    private let departure: Departure

    init(_ coordination: Coordination, _ name: String, _ parties: Int, _ departure: Departure) throws {
        guard parties > 0 else {
            throw LockstepError(.invalid, "A barrier must have 1 party or more, and \"\(name)\" has \(parties).")
        }
        key = "barrier/\(name)"
        self.coordination = coordination
        self.parties = parties
        self.departure = departure
    }

    /// Waits until all parties have arrived, and returns the generation, which is the same for all of them and only
    /// grows.
    ///
    /// - Parameter timeout: How long to wait; nil for ever.
    /// - Throws: `LockstepError.Code.timedOut`, `LockstepError.Code.broken`,
    ///   `LockstepError.Code.differs` if the barrier is in use with other settings; another `LockstepError`;
    ///   or `CancellationError`.
    @discardableResult
    public func wait(timeout: Duration? = nil) async throws -> UInt64 {
        let coordinator = coordination.coordinator
        let key = key
        return try await coordination.turn(at: key, within: timeout, recovery: .reclaim) { ticket in
            try await coordinator.arrive(key, parties: parties, breaks: departure == .breaks, ticket: ticket)
        } withdraw: { ticket in
            try await coordinator.depart(key, ticket: ticket)
        }.token
    }
}

extension Coordination {
    /// Returns the named barrier for tasks on any members. All callers must pass the same settings.
    ///
    /// - Throws: `LockstepError.Code.invalid` for less than one party.
    public func barrier(_ name: String, parties: Int, departure: Barrier.Departure = .breaks) throws -> Barrier {
        try Barrier(self, name, parties, departure)
    }
}
