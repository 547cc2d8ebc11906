import LockstepProtocol

/// One node's part in finding, founding and leaving a cluster of several hosts. `docs/internals/founding.md` has the rules.
///
/// Every node tells every seed its ``DiscoveryStage``, and each seed tells every node that calls it, as long as the node
/// runs. A message is a whole stage, so a lost or repeated message does no harm. The machine is a plain value: it does no
/// I/O and reads no clock, so the simulator runs it as it ships.
package struct Discovery {
    /// The result of a step that the node has to act on.
    package enum Event: Equatable {
        /// A first view has begun, with this node in it.
        case founded([MeshNode])
        /// A cluster runs, and this node has to ask its members for admission.
        case found(RunningCluster)
        /// This incarnation must end, and the node search again as another.
        case startOver
        /// A seed expects another number of nodes.
        case mismatch(expected: Int)
        /// This member must leave its view.
        case leave(Departure)
    }

    /// The reason why a member leaves its view.
    package enum Departure: Equatable {
        /// The cluster has gone on to a view without this member.
        case excluded(view: UInt64)
        /// Another cluster has taken the place of this member's cluster.
        case superseded(by: [String])
        /// No view has a majority, and these nodes are enough for a new cluster.
        case givesWay(to: [String])
        /// No view can begin without these silent members, which alone have the state of a group in memory.
        case losesHolders([String])
    }

    /// Another node that this node reaches.
    struct Contact {
        let hello: RendezvousHello
        var presence: Presence
        /// The times at which the node was heard first and last, by ``Discovery/awake``.
        let since: Int64
        var heardAt: Int64

        var id: UInt64 { hello.node.id }
        var stage: DiscoveryStage { presence.stage }
    }

    package let own: RendezvousHello
    /// The seeds, sorted, so that nodes agree on their precedence in whatever order they were given.
    let seeds: [NodeAddress]
    /// The time in which a call of a running cluster reaches a seed, in nanoseconds.
    let period: Int64
    let rules: Rules
    package private(set) var presence = Presence(
        number: 0, stage: .searching(isQuiet: false, canGather: false, present: []))
    /// The nodes that were heard within two periods, in the order of their arrival.
    private(set) var contacts: [Contact] = []
    /// The time for which this node has listened. A gap between two steps counts as one period at most, because a node
    /// that was stopped has not heard the calls of that time yet.
    private(set) var awake: Int64 = 0
    private var lastStep: Int64
    /// The time from which this node is quiet, unless a cluster calls before.
    private(set) var quietAt: Int64 = 0
    /// The time since which the condition has held that ends the present stage after a wait.
    private var waitingSince: Int64?
    var gathering = Gathering()

    package init(_ own: RendezvousHello, seeds: [NodeAddress], period: Int64, rules: Rules = .all, now: Int64) {
        self.own = own
        self.period = period
        self.rules = rules
        lastStep = now
        self.seeds = seeds.sorted { ($0.host, $0.port) < ($1.host, $1.port) }
        if isSeed(own) { listen() }
    }

    /// Returns the period for a failure timeout. A longer timeout says that members may be silent for longer.
    package static func period(for failureTimeout: Duration) -> Int64 {
        (min(failureTimeout, .milliseconds(900)) + .milliseconds(100)).nanoseconds
    }

    package var stage: DiscoveryStage {
        get { presence.stage }
        set { if newValue != stage { presence = Presence(number: presence.number + 1, stage: newValue) } }
    }

    // MARK: - Events

    /// Notes a sign of life of another node, with its latest stage.
    package mutating func hear(_ hello: RendezvousHello, _ presence: Presence, now: Int64) {
        guard hello.node.id != own.node.id else { return }
        advance(to: now)
        if let index = contacts.firstIndex(where: { $0.id == hello.node.id }) {
            guard presence.number >= contacts[index].presence.number else { return }
            contacts[index].presence = presence
            contacts[index].heardAt = awake
        } else {
            contacts.append(Contact(hello: hello, presence: presence, since: awake, heardAt: awake))
        }
        switch presence.stage {
        case .member: listen()
        // A proposal may have begun without its members knowing it yet, unless it needs this node.
        case .invited(_, let members, _): if !members.contains(where: { $0.id == own.node.id }) { listen() }
        case .searching, .candidate: break
        }
    }

    /// Notes that the last connection with a node has ended.
    package mutating func lose(_ incarnation: UInt64) { contacts.removeAll { $0.id == incarnation } }

    /// Notes that this node has installed a view.
    package mutating func note(_ cluster: RunningCluster) {
        if case .candidate(let id) = stage {
            return enter(.member(ClusterReport(id: id, view: cluster.view, members: cluster.members)))
        }
        guard var report = stage.report else { return }
        report.view = cluster.view
        report.members = cluster.members
        stage = .member(report)
    }

    /// Notes whether this member hears a majority of its view.
    package mutating func note(hasMajority: Bool, stake: Stake) {
        guard var report = stage.report else { return }
        report.hasMajority = hasMajority
        report.stake = stake
        stage = .member(report)
    }

    // MARK: - Stepping

    /// Goes as far as possible. Call it after each event, and at least twice in a period.
    ///
    /// - Parameter connected: The incarnations with which this node's mesh is connected.
    package mutating func step(now: Int64, wallTime: Int64, connected: Set<UInt64>) -> Event? {
        advance(to: now)
        contacts.removeAll { awake - $0.heardAt > 2 * period }
        switch stage {
        case .searching:
            return search(wallTime: wallTime, connected)
        case .invited(let id, let members, _) where id.gatherer == own.node.id:
            return gather(id, members, connected)
        case .invited(let id, let members, _):
            return follow(id, members, connected)
        case .candidate(let id):
            return hasLasted(!reports.contains { $0.id == id && $0.hasMajority }, periods: 1) ? .startOver : nil
        case .member(let report):
            return departure(from: report).map { .leave($0) }
        }
    }

    private mutating func advance(to now: Int64) {
        awake += min(max(0, now - lastStep), period)
        lastStep = now
    }

    private mutating func listen() { if rules.contains(.listen) { quietAt = awake + 2 * period } }

    mutating func enter(_ next: DiscoveryStage) {
        stage = next
        waitingSince = nil
    }

    /// Returns true if a condition has held in every step of some periods. Each stage waits for one condition.
    mutating func hasLasted(_ condition: Bool, periods: Int64) -> Bool {
        waitingSince = condition ? waitingSince ?? awake : nil
        return waitingSince.map { awake - $0 >= periods * period } ?? false
    }

    var reports: [ClusterReport] { contacts.compactMap(\.stage.report) }

    func isSeed(_ hello: RendezvousHello) -> Bool { hello.node.address.map(seeds.contains) ?? false }

    /// Returns true if more than half of the seeds are among some nodes.
    func hasSeeds(_ nodes: [MeshNode]) -> Bool {
        Set(nodes.compactMap(\.address)).intersection(seeds).count >= NodeConfiguration.quorum(of: seeds)
    }

    /// Returns true if the first of two clusters stays when they meet: the one with a majority of the seeds, or the later.
    func outranks(_ one: ClusterReport, _ other: ClusterReport) -> Bool {
        func rank(_ report: ClusterReport) -> (Int, Int64, UInt64, UInt64) {
            (hasSeeds(report.members) ? 1 : 0, report.id.time, report.id.gatherer, report.view)
        }
        return one.id == other.id ? one.view > other.view : rank(one) > rank(other)
    }

    // MARK: - Leaving a view

    /// The periods for which a member waits for members that it reaches, and that would give its view a majority again.
    package static let resumingPeriods: Int64 = 25

    private mutating func departure(from mine: ClusterReport) -> Departure? {
        let serving = reports.filter(\.hasMajority)
        if !mine.hasMajority,
            let later = reports.first(where: { $0.id == mine.id && $0.view > mine.view && !$0.contains(own.node.id) })
        {
            return .excluded(view: later.view)
        }
        if rules.contains(.merge),
            let other = serving.first(where: { $0.id != mine.id && (!mine.hasMajority || outranks($0, mine)) })
        {
            return hasLasted(true, periods: 1) ? .superseded(by: other.members.map(\.name)) : nil
        }
        let reached = contacts.filter { awake - $0.heardAt <= period }
        let stakes = [mine.stake] + reports.map(\.stake)
        let mayRecover = stakes.contains(.durable) || contacts.contains { !$0.hello.votes.isEmpty }
        let isDown =
            rules.contains(.giveWay) && !mine.hasMajority && serving.isEmpty && mayRecover && !stakes.contains(.memory)
            && hasSeeds([own.node] + reached.map(\.hello.node))
        guard hasLasted(isDown, periods: mayResume(mine) ? Self.resumingPeriods : 1) else { return nil }
        return .givesWay(to: Set(reached.map(\.hello.node.name)).sorted())
    }

    /// Returns true if the members that this node reaches may be a majority of its view. Only a seed is called by all
    /// members, so any other node leaves the decision to the seeds of its view.
    private func mayResume(_ mine: ClusterReport) -> Bool {
        let members = Set(contacts.filter { $0.stage.report?.id == mine.id }.map(\.id))
        let voters = mine.members.filter(\.traits.role.votes)
        guard isSeed(own) else { return mine.members.contains { members.contains($0.id) } }
        return 2 * voters.count { $0.id == own.node.id || members.contains($0.id) } > voters.count
    }

    /// The incarnations that this node has reached for a whole period.
    var steadyContacts: Set<UInt64> {
        Set(contacts.filter { awake - $0.heardAt <= period && $0.heardAt - $0.since >= period }.map(\.id))
    }
}
