/// A kind of work that an update leaves for later. Each kind has its own limit.
@_documentation(visibility: internal)
public enum DeferredWork: Sendable, Codable {
    /// Future calls of the group's own actor.
    case timers
    /// Calls of other groups.
    case calls
    /// External effects.
    case effects

    /// The count from which a method that may add such work is refused before it runs.
    var limit: Int {
        switch self {
        case .timers: Timers.countMax
        case .calls: Outbox.callsMax
        case .effects: Outbox.effectsMax
        }
    }

    /// The count from which a due timer that may add such work waits. It is above ``limit``, so that new calls cannot starve the timers.
    var limitOfTimers: Int { limit + limit / 2 }

    /// The count from which a method is refused if it has been seen to add such work, although the macro has found no request in it.
    /// The room above ``limit`` is for the code that cannot be refused: an update that has begun, a timer, or a handler.
    var limitOfUnseenRequests: Int { 2 * limit }

    /// Returns the error for a group that has `count` of this kind, and so no room.
    func refusal(at count: Int) -> LockstepError {
        if self == .timers {
            return LockstepError(
                .outboxFull,
                "The group has \(count) timers, and the limit is \(limit): cancel those that are not needed.")
        }
        let things = self == .calls ? "calls" : "effects"
        return LockstepError(
            .outboxFull,
            """
            The group's outbox has \(count) \(things), and the limit is \(limit). Its target does not keep up, or cannot be \
            reached; the log says why.
            """)
    }
}
