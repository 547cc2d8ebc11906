import Distributed
import Lockstep

/// The actor of `lockstep-perf durable`.
@Replicated
distributed actor DurableTally {
    private var count: UInt64 = 0
    private var ballast: [UInt8]

    init(ballastBytes: Int, actorSystem: LockstepSystem) {
        self.ballast = Array(repeating: 0x5A, count: ballastBytes)
        self.actorSystem = actorSystem
    }

    /// Counts an update. It changes the ballast too, so Swift copies that while a snapshot shares it.
    distributed func record(_ payload: [UInt8]) -> UInt64 {
        count += 1
        ballast[0] &+= payload.last ?? 0
        return count
    }

    @Query
    distributed func total() -> UInt64 { count }
}
