import CLockstep

/// A limit on the time for which a poller runs old entries of a log before it receives again.
///
/// A member is in the view while it replays, and no message of any group is stable before this member has received it.
package struct ReplaySlice: Sendable {
    private let began = lockstep_monotonic_coarse_ns()
    /// The index of the entry that runs however long that takes.
    var leastIndex: UInt64 = 0

    /// True from the kernel's next tick on, which comes within 1 to 10 milliseconds. The coarse clock is cheap enough to
    /// be read after every entry.
    var isOver: Bool { lockstep_monotonic_coarse_ns() != began }

    /// Returns true if no entry may run after the entry at `index`.
    func ends(after index: UInt64) -> Bool { index >= leastIndex && isOver }
}
