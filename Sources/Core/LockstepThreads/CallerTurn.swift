import CLockstep

/// The time that a task may keep its thread.
///
/// A call whose answer is near does not suspend its task, so a loop of calls could keep a thread of Swift's pool for
/// ever. There are as many such threads as cores: in a container with one, nothing else of the process would run. So a
/// task that has not been suspended for a few milliseconds gives way after its next call.
@usableFromInline
package enum CallerTurn {
    /// True if the thread has computed for a few milliseconds since this was last true.
    ///
    /// - Parameter count: The clock is read once in `count` calls, since reading it takes as long as a short call.
    @usableFromInline
    package static func isOver(lookingOneIn count: UInt32) -> Bool { lockstep_turn_is_over(count) }
}
