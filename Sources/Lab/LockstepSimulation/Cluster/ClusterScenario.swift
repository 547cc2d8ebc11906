import Lockstep
import LockstepProtocol

/// The setup and events of one simulated cluster, drawn from the seed.
package struct ClusterScenario: Sendable {
    /// Something that happens at a time.
    package enum Event: Hashable, Sendable {
        /// A node dies, after `pushes` more pushes; the others know it at once, or only from its silence.
        case crash(node: Int, pushes: Int, isKnown: Bool)
        /// A node dies after `pushes` pushes, counted from when it next wedges a view. With `cutOff` it is instead cut
        /// off from all other nodes for that time.
        case failInChange(node: Int, pushes: Int, cutOff: Int64?)
        /// A node that is not running starts, as a new incarnation.
        case start(node: Int)
        case pause(node: Int, duration: Int64)
        /// A node is stopped in the middle of the next update that it runs.
        case pauseInUpdate(node: Int, duration: Int64)
        /// A node gets no processor time, and the nodes that reach it know that.
        case starve(node: Int, duration: Int64)
        case leave(node: Int)
        /// A node calls another node slow, in its present view.
        case complain(node: Int, of: Int)
        /// The channel between two nodes breaks; another opens at once.
        case reset(node: Int, other: Int)
        /// Nothing gets from the first nodes to the second.
        case cut(from: [Int], to: [Int], duration: Int64)
        /// A node wants to send `count` updates to a group.
        case updates(node: Int, group: Int, count: Int)
        /// A node wants an update of a group that ends each process that runs it.
        case badUpdate(node: Int, group: Int)
        /// A node queries a group.
        case query(node: Int, group: Int, Consistency)
    }

    package struct Timed: Hashable, Sendable {
        package let time: Int64
        package let event: Event

        package init(_ time: Int64, _ event: Event) {
            self.time = time
            self.event = event
        }
    }

    package let nodeCount: Int
    /// The number of nodes in the first view; they have the lowest indices.
    package let founderCount: Int
    /// The limit of members in each group, taken from the lowest ranks.
    package var groupSizes: [Int]
    package var events: [Timed]
    package let delays: SimulatedNetwork.Delays
    /// True if pushes are visible at once.
    package let isCoherent: Bool
    /// The longest time that a node takes to notice something.
    package let paces: [Int]
    /// The length of a cut that breaks a channel; during a shorter cut, pushes are only delayed.
    package let breakAfter: Int64
    package let settings: MembershipSettings
    /// The time at which all faults end.
    package var healTime: Int64
    /// True if the clock of a node stops while it is paused.
    package var clocksStop = false
    /// True if one replica runs each update before the others.
    package var usesCanary = false
    /// True if some nodes cannot decode some of the updates.
    package var mixesBuilds = false
    /// True if an event cuts one member off from all others, to test the holds of coordination.
    package var isolatesAMember = false
    /// The nodes that do not vote.
    package var readers: Set<Int> = []
    /// The incarnation of the first process: above those of all former clusters with the same disks.
    var firstIncarnation: UInt64 = 1
    /// False if leaders do not wait for the end of a dispute. They then compete more often, which tests the ballots.
    var hasArbiter = true
    /// The limits by which nodes judge each other's speed; nil if they publish no measured complaints, and join without a probation.
    var lagLimits: LagLimits?
    /// The time limits of a call and of a write to a disk.
    var callTimeout = ClusterEngine.callTimeout
    var diskTimeout: Int64 = 8_000
    /// The longest usual times of an access to a disk. Each process draws one of them.
    var diskLatencies = [20, 100, 400]
    /// The longest time of the few messages that are late.
    var lateMessageDelay = 6_000

    /// Creates a calm cluster in which every member holds the single group, and only `events` happen.
    package init(founders: Int, nodes: Int? = nil, events: [Timed]) {
        var delays = SimulatedNetwork.Delays()
        delays.least = 20
        delays.most = 30
        let count = nodes ?? founders
        self.init(
            nodeCount: count, founderCount: founders, groupSizes: [.max], events: events, delays: delays,
            isCoherent: false, paces: Array(repeating: 10, count: count), breakAfter: .max,
            settings: MembershipSettings(timeout: 4_000, heartbeatInterval: 500, backoff: 500),
            healTime: (events.map(\.time).max() ?? 0) + 30_000)
    }

    package init(
        nodeCount: Int, founderCount: Int, groupSizes: [Int], events: [Timed], delays: SimulatedNetwork.Delays,
        isCoherent: Bool, paces: [Int], breakAfter: Int64, settings: MembershipSettings, healTime: Int64
    ) {
        self.nodeCount = nodeCount
        self.founderCount = founderCount
        self.groupSizes = groupSizes
        self.events = events
        self.delays = delays
        self.isCoherent = isCoherent
        self.paces = paces
        self.breakAfter = breakAfter
        self.settings = settings
        self.healTime = healTime
    }
}

extension ClusterScenario.Event: CustomStringConvertible {
    package var description: String {
        switch self {
        case .crash(let node, let pushes, let isKnown):
            "node \(node) will crash after \(pushes) pushes, \(isKnown ? "and all nodes will know" : "silently")"
        case .failInChange(let node, let pushes, let cutOff):
            "node \(node) will \(cutOff == nil ? "crash" : "be cut off") \(pushes) pushes after it wedges"
        case .start(let node): "node \(node) starts"
        case .pause(let node, let duration): "node \(node) is paused for \(duration) ns"
        case .pauseInUpdate(let node, let duration): "node \(node) will be paused in an update for \(duration) ns"
        case .starve(let node, let duration): "node \(node) gets no processor for \(duration) ns"
        case .complain(let node, let other): "node \(node) complains of node \(other)"
        case .leave(let node): "node \(node) is asked to leave"
        case .reset(let node, let other): "the channel between nodes \(node) and \(other) is reset"
        case .cut(let from, let to, let duration): "links from \(from) to \(to) are cut for \(duration) ns"
        case .query(let node, let group, let consistency): "node \(node) asks group \(group), \(consistency)"
        case .badUpdate(let node, let group): "node \(node) wants an update of group \(group) that ends processes"
        case .updates(let node, let group, let count): "node \(node) wants \(count) updates of group \(group)"
        }
    }
}

extension ClusterScenario: CustomStringConvertible {
    package var description: String {
        """
        \(founderCount) founders of \(nodeCount) nodes\(readers.isEmpty ? "" : ", \(readers.sorted()) do not vote"); \
        groups of \(groupSizes.map { $0 == .max ? "all" : "\($0)" }.joined(separator: " and ")) members; \
        \(isCoherent ? "pushes are visible at once" : "links take \(delays.least) to \(delays.most) ns"); \
        timeout \(settings.timeout) ns; channels break after \(breakAfter) ns
        """
    }
}
