import Lockstep

/// The group of simulated nodes: it keeps the number of each call, in their order.
@Replicated
distributed actor Chronicle {
    private var calls: [UInt64] = []
    /// A hook that acts on the process while it runs a call. A bad call ends the process.
    @Local private var run: @Sendable (_ call: UInt64, _ isBad: Bool) -> Void

    init(actorSystem: LockstepSystem, run: @escaping @Sendable (_ call: UInt64, _ isBad: Bool) -> Void) {
        self.run = run
        self.actorSystem = actorSystem
    }

    /// Returns the position of the call, from 1.
    distributed func add(_ call: UInt64) -> Int {
        run(call, false)
        calls.append(call)
        return calls.count
    }

    /// Ends each process that runs it.
    distributed func fail(_ call: UInt64) -> Int {
        run(call, true)
        calls.append(call)
        return calls.count
    }

    @Query
    distributed func all() -> [UInt64] { calls }
}
