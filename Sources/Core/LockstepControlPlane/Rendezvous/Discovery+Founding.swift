import LockstepProtocol

// The way from searching to a first view, or to a cluster that runs.
extension Discovery {
    /// The state of a seed's attempts to gather a first view.
    struct Gathering {
        var attempts: UInt64 = 0
        /// The time until which this seed lets other seeds try, because the nodes that it proposed could not connect.
        var restsUntil: Int64 = 0
    }

    /// The periods for which a gatherer waits for nodes that are present and not quiet, if the others are enough.
    private static let listeningPeriods: Int64 = 4
    /// The periods after which a gatherer leaves out a node that cannot connect, and after which it gives up.
    private static let connectingPeriods: (some: Int64, all: Int64) = (2, 25)

    private var isQuiet: Bool { awake >= quietAt && own.mayFound }

    /// The other searching nodes, the seeds first. Of two nodes with one name the later counts: the earlier may be dead.
    private var waiting: [Contact] {
        var names: Set = [own.node.name]
        let distinct = contacts.reversed().filter { $0.stage.isSearching && names.insert($0.hello.node.name).inserted }
        let fitting = distinct.reversed().filter { $0.hello.mayFound && agrees($0.hello) }
        return fitting.filter { isSeed($0.hello) } + fitting.filter { !isSeed($0.hello) }
    }

    /// Returns true if a node may be in one first view with this node. A restart does not wait for equal expectations,
    /// since a cluster may stop in the middle of a rollout that changes them.
    private func agrees(_ other: RendezvousHello) -> Bool {
        other.expected == own.expected || !other.votes.isEmpty || !own.votes.isEmpty
    }

    private func isEnough(_ others: [Contact]) -> Bool {
        let nodes = [own] + others.map(\.hello)
        return hasSeeds(nodes.map(\.node)) && (nodes.count >= own.expected || nodes.mayRestart)
    }

    /// The seeds that come before this node; all of them if this node is no seed.
    private var earlierSeeds: [Contact] {
        let earlier = seeds.prefix { $0 != own.node.address }
        return contacts.filter { $0.hello.node.address.map(earlier.contains) == true }
    }

    // MARK: - Searching

    mutating func search(wallTime: Int64, _ connected: Set<UInt64>) -> Event? {
        if let running = reports.filter(\.hasMajority).max(by: { outranks($1, $0) }) {
            enter(.candidate(running.id))
            return .found(RunningCluster(view: running.view, members: running.members))
        }
        for contact in contacts where isQuiet {
            guard case .invited(let id, let members, _) = contact.stage, id.gatherer == contact.id,
                members.contains(where: { $0.id == own.node.id })
            else { continue }
            enter(invitation(id, members, connected))
            return nil
        }
        if let seed = earlierSeeds.first(where: { $0.stage.isQuiet && !agrees($0.hello) }) {
            return .mismatch(expected: seed.hello.expected)
        }
        let waiting = waiting
        let canGather = isSeed(own) && own.mayFound && awake >= gathering.restsUntil && isEnough(waiting)
        let present = waiting.map(\.hello.node.name).prefix(ControlLimit.membersMax)
        stage = .searching(isQuiet: isQuiet, canGather: canGather, present: Array(present))
        guard let chosen = choose(from: waiting, canGather: canGather) else { return nil }
        propose(chosen, at: wallTime, connected)
        return nil
    }

    /// Returns the other members of the first view; nil if this node has to wait, or an earlier seed gathers.
    private mutating func choose(from waiting: [Contact], canGather: Bool) -> [Contact]? {
        let isOverdue = hasLasted(canGather, periods: Self.listeningPeriods)
        let chosen = Array((isOverdue ? waiting.filter(\.stage.isQuiet) : waiting).prefix(own.expected - 1))
        let isPreceded = earlierSeeds.contains {
            if case .searching(_, let canGather, _) = $0.stage { canGather } else { false }
        }
        // Nodes that are started together get one period to arrive.
        let isComplete = chosen.count + 1 == own.expected || hasLasted(canGather, periods: 1)
        guard canGather, isQuiet, !isPreceded, isComplete, chosen.allSatisfy(\.stage.isQuiet), isEnough(chosen) else {
            return nil
        }
        return chosen
    }

    private func invitation(_ id: ClusterID, _ members: [MeshNode], _ connected: Set<UInt64>) -> DiscoveryStage {
        .invited(
            id, members: members, unconnected: members.map(\.id).filter { $0 != own.node.id && !connected.contains($0) }
        )
    }

    private mutating func searchAgain() -> Event? {
        // A gatherer that has given up a proposal keeps its precedence until its next step.
        enter(.searching(isQuiet: isQuiet, canGather: isSeed(own), present: []))
        return nil
    }

    private mutating func begin(_ id: ClusterID, _ members: [MeshNode]) -> Event {
        enter(.member(ClusterReport(id: id, view: 1, members: members)))
        return .founded(members)
    }

    // MARK: - The gatherer

    private mutating func propose(_ others: [Contact], at wallTime: Int64, _ connected: Set<UInt64>) {
        gathering.attempts += 1
        let id = ClusterID(time: wallTime, gatherer: own.node.id, attempt: gathering.attempts)
        enter(invitation(id, ([own.node] + others.map(\.hello.node)).inRankOrder, connected))
    }

    /// Begins the proposed view when all its members are ready, and gives it up when one of them cannot be.
    mutating func gather(_ id: ClusterID, _ members: [MeshNode], _ connected: Set<UInt64>) -> Event? {
        stage = invitation(id, members, connected)
        let others = contacts.filter { contact in members.contains { $0.id == contact.id } }
        guard others.count + 1 == members.count else { return searchAgain() }
        // One entry for each end of each missing connection, and for each node that has not accepted.
        var blamed: [UInt64] = []
        for (node, stage) in others.map({ ($0.id, $0.stage) }) + [(own.node.id, stage)] {
            switch stage {
            case .invited(id, _, let unconnected): blamed += unconnected + unconnected.map { _ in node }
            case .invited(let former, _, _) where former.gatherer == own.node.id: blamed.append(node)
            case .searching(isQuiet: true, _, _): blamed.append(node)
            default: return searchAgain()
            }
        }
        guard !blamed.isEmpty else { return begin(id, members) }
        guard hasLasted(true, periods: Self.connectingPeriods.some) else { return nil }
        let worst = others.reversed().max { one, other in
            blamed.count { $0 == one.id } < blamed.count { $0 == other.id }
        }
        if case let rest = others.filter({ $0.id != worst?.id }), isEnough(rest) {
            propose(rest, at: id.time, connected)
        } else if hasLasted(true, periods: Self.connectingPeriods.all) {
            gathering.restsUntil = awake + Self.connectingPeriods.all * period
            return searchAgain()
        }
        return nil
    }

    // MARK: - An invited node

    /// Follows the gatherer. A node that loses it cannot know whether the view has begun, and so must not take part in
    /// another proposal before it has listened again.
    mutating func follow(_ id: ClusterID, _ members: [MeshNode], _ connected: Set<UInt64>) -> Event? {
        if let report = reports.filter({ $0.id == id }).max(by: { $0.view < $1.view }) {
            return report.contains(own.node.id) ? begin(id, members) : .startOver
        }
        guard let gatherer = contacts.first(where: { $0.id == id.gatherer }) else { return .startOver }
        guard case .invited(id, _, _) = gatherer.stage else { return searchAgain() }
        stage = invitation(id, members, connected)
        return nil
    }

    // MARK: - Progress

    /// The nodes that this node waits with and waits for.
    var progress: JoinProgress {
        var present = Set([own.node.name] + contacts.map(\.hello.node.name))
        for case .searching(_, _, let names) in contacts.map(\.stage) { present.formUnion(names) }
        let hellos = [own] + contacts.map(\.hello)
        var progress = JoinProgress(present: present.sorted(), expected: own.expected, votes: hellos.flatMap(\.votes))
        if !hasSeeds(hellos.map(\.node)) {
            progress.missingSeeds = seeds.filter { seed in !hellos.contains { $0.node.address == seed } }.map {
                "\($0)"
            }
        }
        progress.withoutMajority = contacts.filter { $0.stage.report?.hasMajority == false }.map(\.hello.node.name)
            .sorted()
        return progress
    }
}
