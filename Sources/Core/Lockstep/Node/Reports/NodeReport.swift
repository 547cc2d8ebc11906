import CLockstep

/// One reading of a node. ``Node/report()`` returns it.
public struct NodeReport: Sendable {
    /// The standing of a node in its cluster.
    public enum State: String, Sendable {
        /// The node looks for its cluster, for the first time or after it was left out.
        case joining
        /// The node is in a view.
        case member
        /// The node has left or failed, and does not come back.
        case out
    }

    /// One reading of a poller.
    public struct PollerReport: Sendable {
        /// The way in which the poller waits for work.
        public internal(set) var mode = NodeStatus.Mode.busy
        /// The time for which the poller has left a question unanswered.
        public internal(set) var busySeconds = 0.0
        var isWedged = false

        /// True if the poller's groups have waited for it so long that callers notice.
        public var isStuck: Bool { busySeconds >= 0.5 }
    }

    /// One reading of a data directory.
    public struct DiskReport: Sendable {
        /// The path of the data directory.
        public let path: String
        /// The bytes that the node has written to its log since it joined.
        public let writtenBytes: Int
        /// The times that it took to make a batch of updates durable.
        package let writes: DurationCounts
        /// The size of the log files that belong to no group, and are kept for later entries.
        public internal(set) var spareBytes = 0
    }

    /// The time for which a node stays ready during a view change, a vote or the creation of a group. All members pause together then,
    /// so callers have no better node to go to.
    static let commonPauseMax = Duration.seconds(5)

    /// The name of the cluster.
    public let cluster: String
    /// The name of the node.
    public let node: String
    /// The time of the reading on the monotonic clock.
    var takenAt = now()
    /// The time of the reading, in nanoseconds since 1970.
    public internal(set) var time = lockstep_realtime_ns()
    /// The standing of the node in its cluster.
    public internal(set) var state = State.joining
    /// True once the node has begun to leave.
    public internal(set) var isLeaving = false
    /// The reason why the node takes no calls in any group.
    var obstacle: String?
    /// A port for clients that the node has closed in an outage, and has not opened again.
    var closedPort: NodeAddress?
    /// The connections at each port for the clients of another system, by the name of that system.
    var portClients: [String: Int] = [:]
    /// True while this node is in quarantine, has failed its probation, or does not reach a member to join. ``notReady`` has the reason.
    public internal(set) var isKeptOut = false
    /// The other nodes that were put in quarantine, and have not returned.
    public internal(set) var quarantines: [ClusterView.Quarantine] = []
    /// The names of the members that a majority finds slow, and that are still in the view.
    public internal(set) var slowMembers: [String] = []
    /// The exclusions and the returns of other members that this node has seen since it started.
    package internal(set) var exclusions = ExclusionHistory()
    /// The number of the view; nil unless the node is a member.
    public internal(set) var view: UInt64?
    /// The members of the view, in rank order.
    public internal(set) var members: [ClusterView.Member] = []
    /// The names of the voters: see ``NodeStatus/voters``.
    public internal(set) var voters: [String] = []
    /// The fabric by which this node reaches each other member, by the member's incarnation.
    public internal(set) var links: [UInt64: NodeStatus.Link] = [:]
    /// The counts of this node's RDMA device; nil if the node has opened none.
    public internal(set) var rdma: NodeStatus.RDMA?
    /// The number of members that the configuration expects.
    public internal(set) var expected = 0
    var seeds: [NodeAddress] = []
    /// The addresses of the voters, sorted; empty on one host.
    var voterAddresses: [String] = []
    /// The last view changes, oldest first.
    public internal(set) var changes: [ClusterView.ChangeReport] = []
    /// The incarnations of the members that are dead or silent.
    public internal(set) var silent: Set<UInt64> = []
    /// False if the node hears less than a majority of the voters, and therefore delivers nothing new.
    public internal(set) var hearsMajority = true
    /// The number of further failures that the cluster survives.
    public internal(set) var tolerance: GroupStatus.FailureTolerance?
    /// The pollers, by their numbers.
    public internal(set) var pollers: [PollerReport] = []
    /// The groups, in the order in which the node has hosted them.
    public internal(set) var groups: [NodeReport.Group] = []
    /// The data directory; nil if the node has none.
    public internal(set) var disk: DiskReport?
    /// The state of the mirror; nil without ``NodeConfiguration/mirror``.
    public internal(set) var mirror: NodeStatus.Mirror?
    /// The time at which the node's certificate expires, in seconds since 1970; nil without TLS.
    public internal(set) var certificateExpiry: Int?
    /// The resources that have a limit, one entry for each kind. Among the resources of groups, the fullest counts.
    public internal(set) var resources: [ResourceUse] = []
    /// The time for which a processor quota has stopped the process.
    public internal(set) var throttledSeconds = 0.0
    /// The size of a step of the wall clock that was noticed in the last ten minutes; otherwise 0.
    public internal(set) var clockStepSeconds = 0.0
    /// The clocks that were found wrong in the last ten minutes.
    var wrongClocks: [WrongClock] = []
    /// The members that most of the recent readings have found delaying a group by ``NodeReport/Group/shortDelay`` or more.
    var oftenLate: [String] = []
    /// The faults that the node has found, each with its fix.
    public internal(set) var problems: [NodeReport.Problem] = []

    /// The reason why callers should use another node; nil if this node is ready.
    public var notReady: String? {
        if let obstacle { return obstacle }
        if let poller = pollers.firstIndex(where: \.isStuck) { return "Poller \(poller) does not answer." }
        let group = groups.first { !$0.state.isReady && !$0.waitsForRollout && !$0.isInCommonPause(at: takenAt) }
        return group?.obstacle ?? closedPort.map { "The port \($0) is not open again yet." }
    }

    /// The locks, semaphores and elections that are held.
    public var locks: [NodeStatus.Lock] { groups.flatMap { $0.replica.locks } }

    /// Adds resources of the node itself.
    mutating func add(_ uses: [ResourceUse]) {
        for use in uses { resources.keepFullest(use, of: nil) }
    }
}
