/// The cluster, the fault and the course of one run of a ``LastingSimulation``.
package struct LastingScenario: Sendable, CustomStringConvertible {
    /// A fault that does not end by itself.
    package enum Fault: Sendable {
        /// Each sync of one node takes several times the lag limit.
        case slowDisk
        case allDisksSlow
        /// The links of one node lose packets, and each further loss of a packet doubles its delay.
        case lossyLink
        /// One connection of a node carries no data any more, while heartbeats pass. A new connection works.
        case deadChannel
        /// A node can send heartbeats and small messages, and no data of groups, also on new connections.
        case blackHole
        /// A node runs for a twenty-fourth of the time.
        case throttled
        /// A node does not reach two of the other four nodes.
        case cutLinks
    }

    /// The events around the fault.
    package enum Course: Sendable {
        /// The fault outlasts the first quarantine.
        case lasts
        /// The fault ends as soon as its node is out.
        case endsInQuarantine
        /// Healthy nodes die before the fault, so that the quorum needs the faulty node.
        case killsBefore
        /// Healthy nodes die while the faulty node is out, until the quorum needs that node.
        case killsInQuarantine
    }

    let fault: Fault
    let course: Course
    let nodeCount: Int
    /// The rank of the faulty node when the fault begins. Rank 0 is the leader.
    private(set) var rank: Int
    let isDurable: Bool
    /// The number of members without which the group does not serve: a majority, unless the placement needs more.
    let neededCount: Int

    package init(
        _ fault: Fault, _ course: Course = .lasts, nodes: Int = 3, needing: Int? = nil, rank: Int = 0,
        isDurable: Bool = true
    ) {
        neededCount = needing ?? nodes / 2 + 1
        self.fault = fault
        self.course = course
        nodeCount = nodes
        self.rank = rank
        self.isDurable = isDurable
    }

    /// Creates the scenario of a seed. Consecutive seeds go through all kinds, and each round moves the fault to the next rank.
    package init(seed: UInt64) {
        let (round, kind) = seed.quotientAndRemainder(dividingBy: UInt64(Self.kinds.count))
        self = Self.kinds[Int(kind)]
        rank = Int(round % UInt64(nodeCount))
    }

    private static let kinds: [LastingScenario] = [3, 5].flatMap { kinds(ofNodes: $0) }

    private static func kinds(ofNodes nodes: Int) -> [LastingScenario] {
        var kinds = [LastingScenario(.allDisksSlow, nodes: nodes)]
        for course in [Course.lasts, .endsInQuarantine, .killsBefore, .killsInQuarantine] {
            kinds.append(LastingScenario(.slowDisk, course, nodes: nodes))
        }
        // The cluster's majority does not protect a group that needs more members. Only the guard and the pardon do.
        for course in [Course.killsBefore, .killsInQuarantine] where nodes == 5 {
            kinds.append(LastingScenario(.slowDisk, course, nodes: nodes, needing: 4))
        }
        var faults: [Fault] = [.lossyLink, .deadChannel, .blackHole, .throttled]
        if nodes == 5 { faults.append(.cutLinks) }
        for fault in faults {
            kinds.append(LastingScenario(fault, nodes: nodes))
            kinds.append(LastingScenario(fault, nodes: nodes, isDurable: false))
        }
        return kinds
    }

    /// True if the healthy members must get their speed back while the fault lasts. Otherwise they only have to go on.
    var regainsSpeed: Bool {
        switch fault {
        case .allDisksSlow: false
        case .deadChannel, .blackHole, .cutLinks: true
        case .slowDisk, .lossyLink, .throttled: isDurable && course != .killsBefore
        }
    }

    package var description: String {
        "\(fault) at rank \(rank) of \(nodeCount) nodes, \(neededCount) of them needed, \(isDurable ? "durable" : "in memory"), \(course)"
    }
}
