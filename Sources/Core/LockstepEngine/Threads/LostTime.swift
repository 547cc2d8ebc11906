import CLockstep

/// The time for which other threads have had the core while the calling thread was ready to run.
struct LostTime {
    /// The assumed length of an interruption, in nanoseconds, where the kernel does not report it.
    private static let guess: Int64 = 500_000

    private var switches: Int64 = 0
    private var nanoseconds: Int64 = 0

    /// Returns the time lost since the thread started, as of its last interruption. Without a new interruption this costs half a microsecond.
    mutating func total() -> Int64 {
        let switches = lockstep_involuntary_switches()
        guard switches != self.switches else { return nanoseconds }
        self.switches = switches
        let told = lockstep_core_lost_ns()
        nanoseconds = told >= 0 ? told : switches * Self.guess
        return nanoseconds
    }
}
