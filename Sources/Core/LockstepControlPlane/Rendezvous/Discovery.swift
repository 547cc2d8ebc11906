import LockstepProtocol

/// One node's part in finding, founding and leaving a cluster of several hosts. `docs/internals/founding.md` has the rules.
///
/// Every node tells every voter its ``DiscoveryStage``, and each voter tells every node that calls it, as long as the node
/// runs. A message is a whole stage, so a lost or repeated message does no harm. The machine is a plain value: it does no
/// I/O and reads no clock, so the simulator runs it as it ships.
package struct Discovery {
    /// The result of a step that the node has to act on.
    package enum Event: Equatable {
        /// A first view has begun, with this node in it.
        case founded(FirstView)
        /// A cluster runs, and this node has to ask its members for admission.
        case found(RunningCluster)
        /// This incarnation must end, and the node search again as another.
        case startOver
        /// The node's configuration does not fit the other nodes, for this reason.
        case mismatch(String)
        /// This member must leave its view.
        case leave(Departure)
    }

    /// The reason why a member leaves its view.
    package enum Departure: Equatable {
        /// The cluster has gone on to a view without this member.
        case excluded(view: UInt64)
        /// These nodes have founded the next cluster, or are enough to found it with this node.
        case givesWay(to: [String])

        /// Returns the way in which the member's view ends for it.
        package func exclusion(from view: UInt64) -> Exclusion {
            if case .excluded(let later) = self { .replaced(view: later) } else { .abandoned(view: view) }
        }
    }

    /// Another node that this node reaches.
    struct Contact {
        let hello: RendezvousHello
        var presence: Presence
        /// The times at which the node was heard first and last, by ``Discovery/awake``.
        let since: Int64
        var heardAt: Int64
        /// The time at which the node was last heard with a majority, or else ``since``.
        var servedAt: Int64

        var id: UInt64 { hello.node.id }
        var stage: DiscoveryStage { presence.stage }
    }

    package let own: RendezvousHello
    /// The time in which a call of a running cluster reaches a voter, in nanoseconds.
    let period: Int64
    /// The time for which a member of an earlier cluster may rely on its lease, in nanoseconds.
    let leaseTerm: Int64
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
    /// The times until which this node waits for members without a majority to bring their state, by their names.
    private(set) var survivors: [String: Int64] = [:]
    /// The time since which the condition has held that ends the present stage after a wait.
    private var waitingSince: Int64?
    var gathering = Gathering()

    /// The periods for which a member waits for members that it reaches, and that would give its view a majority again.
    package static let resumingPeriods: Int64 = 25
    /// The periods in which a member that has left its view is expected to search.
    private static let returningPeriods: Int64 = 10

    package init(_ own: RendezvousHello, period: Int64, leaseTerm: Int64, rules: Rules = .all, now: Int64) {
        self.own = own
        self.period = period
        self.leaseTerm = leaseTerm
        self.rules = rules
        lastStep = now
        if own.node.voter.map({ own.knownVoters.contains($0.address) }) == true { listen() }
    }

    /// Returns the period for a failure timeout. A longer timeout says that members may be silent for longer.
    package static func period(for failureTimeout: Duration) -> Int64 {
        (min(failureTimeout, .milliseconds(900)) + .milliseconds(100)).nanoseconds
    }

    package var stage: DiscoveryStage {
        get { presence.stage }
        set { if newValue != stage { presence = Presence(number: presence.number + 1, stage: newValue) } }
    }

    /// The addresses that this node calls: its seeds, and the voters that it knows of.
    package var callees: Set<String> {
        let known = stage.report.map { [$0.voters] } ?? [voters] + reports.map(\.voters)
        return Set(own.seeds + known.flatMap(\.all).map(\.address))
    }

    // MARK: - Events

    /// Notes a sign of life of another node, with its latest stage.
    package mutating func hear(_ hello: RendezvousHello, _ presence: Presence, now: Int64) {
        guard hello.node.id != own.node.id else { return }
        advance(to: now)
        let index = contacts.firstIndex { $0.id == hello.node.id } ?? contacts.count
        if index == contacts.count {
            contacts.append(Contact(hello: hello, presence: presence, since: awake, heardAt: awake, servedAt: awake))
        }
        guard presence.number >= contacts[index].presence.number else { return }
        contacts[index].presence = presence
        contacts[index].heardAt = awake
        switch presence.stage {
        case .member(let report) where report.hasMajority:
            contacts[index].servedAt = awake
            listen()
        case .member:
            // A member that reaches too few voters never leaves its view, and must not keep the majority waiting for ever.
            let isExpected = awake - contacts[index].servedAt <= Self.resumingPeriods * period
            if isExpected { survivors[hello.node.name] = awake + Self.returningPeriods * period }
        case .saving:
            survivors[hello.node.name] = awake + Self.returningPeriods * period
        case .invited(let view, _):
            // A proposal may have begun without its members knowing it yet, unless it needs this node.
            if !view.contains(own.node.id) { listen() }
            survivors[hello.node.name] = nil
        case .searching, .candidate:
            survivors[hello.node.name] = nil
        }
    }

    /// Notes that the last connection with a node has ended.
    package mutating func lose(_ incarnation: UInt64) { contacts.removeAll { $0.id == incarnation } }

    /// Notes that this node has installed a view.
    package mutating func note(_ cluster: RunningCluster) {
        if case .candidate(let id) = stage {
            let voters = cluster.voters ?? own.knownVoters
            return enter(.member(ClusterReport(id: id, view: cluster.view, members: cluster.members, voters: voters)))
        }
        guard var report = stage.report else { return }
        report.view = cluster.view
        report.members = cluster.members
        if let voters = cluster.voters { report.voters = voters }
        stage = .member(report)
    }

    /// Notes whether this member hears a majority of the voters.
    package mutating func note(hasMajority: Bool) {
        guard var report = stage.report else { return }
        report.hasMajority = hasMajority
        stage = .member(report)
    }

    /// Notes that this node is out of its view, and will search again when it has saved its groups in memory.
    package mutating func noteEnd() { enter(.saving) }

    // MARK: - Stepping

    /// Goes as far as possible. Call it after each event, and at least twice in a period.
    ///
    /// - Parameter connected: The incarnations with which this node's mesh is connected.
    package mutating func step(now: Int64, wallTime: Int64, connected: Set<UInt64>) -> Event? {
        advance(to: now)
        contacts.removeAll { awake - $0.heardAt > 2 * period }
        survivors = survivors.filter { awake < $1 }
        switch stage {
        case .searching:
            return search(wallTime: wallTime, connected)
        case .invited(let view, _) where view.id.gatherer == own.node.id:
            return gather(view, connected)
        case .invited(let view, _):
            return follow(view, connected)
        case .candidate(let id):
            return hasLasted(!reports.contains { $0.id == id && $0.hasMajority }, periods: 1) ? .startOver : nil
        case .member(let report):
            return departure(from: report).map { .leave($0) }
        case .saving:
            return nil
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

    // MARK: - Leaving a view

    /// Returns a serving cluster that has replaced the voters of another. Nodes without a record have founded that other cluster
    /// from outdated seeds.
    func replacement(of cluster: ClusterReport) -> ClusterReport? {
        reports.first { $0.hasMajority && $0.id != cluster.id && $0.voters.hasReplaced(cluster.voters) }
    }

    private mutating func departure(from mine: ClusterReport) -> Departure? {
        if let replacement = replacement(of: mine) {
            return hasLasted(true, periods: 1) ? .givesWay(to: replacement.members.map(\.name)) : nil
        }
        guard !mine.hasMajority else {
            waitingSince = nil
            return nil
        }
        if let later = reports.first(where: { $0.id == mine.id && $0.view > mine.view && !$0.contains(own.node.id) }) {
            return .excluded(view: later.view)
        }
        let serving = reports.filter(\.hasMajority)
        if let successor = serving.first(where: { $0.id != mine.id }) {
            return hasLasted(true, periods: 1) ? .givesWay(to: successor.members.map(\.name)) : nil
        }
        let reached = contacts.filter { awake - $0.heardAt <= period }
        // Another survivor may have been told to forget voters.
        let voters = Voters.merging([mine.voters] + reached.compactMap(\.hello.recordedVoters)) ?? mine.voters
        let mayFound = voters.isMajority(of: [own.node] + reached.map(\.hello.node))
        let isDown = rules.contains(.giveWay) && serving.isEmpty && mayFound
        guard hasLasted(isDown, periods: mayResume(mine) ? Self.resumingPeriods : 1) else { return nil }
        return .givesWay(to: Set(reached.map(\.hello.node.name)).sorted())
    }

    /// Returns true if the members of its view that this node reaches are a majority, as they are after a partition.
    private func mayResume(_ mine: ClusterReport) -> Bool {
        let reached = Set(contacts.filter { $0.stage.report?.id == mine.id }.map(\.id) + [own.node.id])
        return mine.voters.isMajority(of: mine.members.filter { reached.contains($0.id) })
    }

    /// The incarnations that this node has reached for a whole period.
    var steadyContacts: Set<UInt64> {
        Set(contacts.filter { awake - $0.heardAt <= period && $0.heardAt - $0.since >= period }.map(\.id))
    }
}

extension Voters {
    /// Returns true if some nodes are a majority of the voters.
    func isMajority(of nodes: [MeshNode]) -> Bool { isMajority(Set(nodes.compactMap(\.voter?.address))) }
}
