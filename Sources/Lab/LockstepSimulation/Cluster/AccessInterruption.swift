import CLockstep

/// Runs a closure in place of one of this thread's accesses to the memory of a peer.
enum AccessInterruption {
    private final class Body {
        let run: () -> Void

        init(_ run: @escaping () -> Void) { self.run = run }
    }

    /// - Parameters:
    ///   - accesses: The number of accesses before the interruption.
    ///   - interruption: Runs once, if `body` makes enough accesses.
    ///   - remaining: Receives the number of accesses left, if `interruption` has not run.
    static func run(
        after accesses: UInt32, _ interruption: @escaping () -> Void, in body: () -> Void, remaining: (UInt32) -> Void
    ) {
        var hasRun = false
        let whole = Body {
            hasRun = true
            interruption()
        }
        withExtendedLifetime(whole) {
            let context = Unmanaged.passUnretained(whole).toOpaque()
            lockstep_interrupt_access(
                accesses, { context in context.map { Unmanaged<Body>.fromOpaque($0).takeUnretainedValue().run() } },
                context)
            body()
        }
        if !hasRun { remaining(lockstep_end_interruption()) }
    }
}
