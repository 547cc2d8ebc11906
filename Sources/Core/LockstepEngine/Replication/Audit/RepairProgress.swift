/// The steps that this node has taken for a group whose replicas may differ.
struct RepairProgress {
    /// The last poll that this node has put into the group's order.
    var poll: UInt64 = 0
    /// The last view in which this node's replica was stopped.
    var stoppedView: UInt64?
    /// True while this node refuses all calls, because the replicas have no majority.
    var isDisputed = false
    var refills: RepairBackoff
}

/// The pauses before a step of a repair that has to be repeated: none at first, and then twice as long each time.
struct RepairBackoff {
    /// With the default first pause, the longest pause is 512 seconds.
    private static let doublingsMax = 9
    /// The time without a step after which the earlier steps are forgotten.
    private static let memory = Duration.seconds(3600)

    private let firstPause: Duration
    private var steps = 0
    /// The time at which the last pause ends.
    private(set) var end: Int64 = 0

    init(firstPause: Duration) { self.firstPause = firstPause }

    /// Returns the pause before the next step.
    mutating func nextPause(at time: Int64) -> Duration {
        if time - end > Self.memory.nanoseconds { steps = 0 }
        let pause = steps == 0 ? Duration.zero : firstPause * (1 << min(steps - 1, Self.doublingsMax))
        steps += 1
        end = time + pause.nanoseconds
        return pause
    }
}
