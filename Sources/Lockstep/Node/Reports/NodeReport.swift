import CLockstep

/// One reading of a node, from which its metrics, its status in JSON and its problems follow.
struct NodeReport: Sendable {
    enum State: String { case joining, member, out }

    struct PollerReport {
        var mode = NodeStatus.Mode.busy
        /// The time for which the poller has left a question unanswered.
        var busySeconds = 0.0
        var isWedged = false

        /// True if the poller's groups have waited for it so long that callers notice.
        var isStuck: Bool { busySeconds >= 0.5 }
    }

    struct DiskReport {
        let path: String
        let writtenBytes: Int
        let writes: DurationHistogram.Counts
    }

    let cluster: String
    let node: String
    /// The time of the reading on the monotonic clock, and on the wall clock.
    var takenAt = now()
    var time = lockstep_realtime_ns()
    var state = State.joining
    /// The reason why the node takes no calls in any group.
    var obstacle: String?
    var view: UInt64?
    var members: [(member: View.Member, link: NodeStatus.Link?)] = []
    var expected = 0
    var seeds: [NodeAddress] = []
    var changes: [ViewChangeReport] = []
    /// The incarnations of the members that are dead or silent.
    var silent: Set<UInt64> = []
    var hearsMajority = true
    var tolerance: FailureTolerance?
    var pollers: [PollerReport] = []
    var groups: [GroupReport] = []
    var disk: DiskReport?
    /// The time at which the node's certificate expires, in seconds since 1970; nil without TLS.
    var certificateExpiry: Int?
    /// One entry for each kind. Among the resources of groups, the fullest counts.
    var resources: [ResourceUse] = []
    var throttledSeconds = 0.0
    /// The size of a step of the wall clock that was noticed in the last ten minutes; otherwise 0.
    var clockStepSeconds = 0.0
    /// The clocks that were found wrong in the last ten minutes.
    var wrongClocks: [WrongClock] = []
    /// The members that most of the recent readings have found delaying a group by ``GroupReport/shortDelay`` or more.
    var oftenLate: [String] = []
    var problems: [NodeProblem] = []

    /// The reason why callers should use another node; nil if this one is ready.
    var notReady: String? {
        obstacle ?? pollers.firstIndex(where: \.isStuck).map { "Poller \($0) does not answer." }
            ?? groups.first { !$0.state.isReady && !$0.waitsForRollout }?.obstacle
    }

    var locks: [LockStatus] { groups.flatMap { $0.replica.locks } }

    /// Adds resources of the node itself.
    mutating func add(_ uses: [ResourceUse]) {
        for use in uses { resources.keepFullest(use, of: nil) }
    }
}

/// One reading of a group on a node.
struct GroupReport: Sendable {
    enum State: String {
        case active, waiting, restoring, recovering, suspended, spare, failed, busy

        var isReady: Bool { self == .active || self == .spare }
    }

    /// The shortest delay that counts. Under load some member is always microseconds behind.
    static let shortDelay = Duration.milliseconds(10)

    let name: String
    let poller: Int
    /// The last known state; `busy` if the poller has never answered.
    var state = State.busy
    var reason: String?
    /// True if the group cannot serve because a member runs a release without it. Only further restarts change that.
    var waitsForRollout = false
    /// The time for which the group's thread has left a question unanswered. The other values are that old.
    var busySeconds = 0.0
    var replicas: [View.Member] = []
    var replica = ReplicaFigures()
    var latency: DurationHistogram.Counts?
    var waitingSenders = 0
    var delayedBy: [GroupStatus.SlowMember] = []
    var log: (version: UInt64, snapshotVersion: UInt64?, bytes: Int)?

    /// The reason why the group keeps its node from being ready.
    var obstacle: String? {
        guard !state.isReady else { return nil }
        return "The group \"\(name)\" is in the state \"\(state.rawValue)\"." + (reason.map { " \($0)" } ?? "")
    }
}
