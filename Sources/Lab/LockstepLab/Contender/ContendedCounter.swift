import Distributed
import Lockstep

/// The counter that all contenders increment.
@Replicated
distributed actor ContendedCounter {
    struct Answer: Codable, Sendable {
        let count: Int
        /// The caller's incarnation. An incarnation belongs to one cluster, so it identifies the cluster that has answered.
        let incarnation: UInt64
    }

    private var count = 0

    distributed func increment() -> Answer {
        count += 1
        return Answer(count: count, incarnation: context.caller.incarnation)
    }
}
