import LockstepProtocol

// The way from searching to a first view, or to a cluster that runs.
extension Discovery {
    /// The state of a voter's attempts to gather a first view.
    struct Gathering {
        var attempts: UInt64 = 0
        /// The time until which this voter lets other voters try, because the nodes that it proposed could not connect.
        var restsUntil: Int64 = 0
    }

    /// The periods for which a gatherer waits for nodes that are present and not quiet, if the others are enough.
    private static let listeningPeriods: Int64 = 4
    /// The periods after which a gatherer leaves out a node that cannot connect, and after which it gives up.
    private static let connectingPeriods: (some: Int64, all: Int64) = (2, 25)

    private var isQuiet: Bool { awake >= quietAt && survivors.isEmpty }

    /// The other searching nodes. Of two nodes with one name or one address the later counts: the earlier may be dead.
    private var searching: [Contact] {
        var names: Set = [own.node.name]
        var addresses: Set = [own.node.address]
        let distinct = contacts.reversed().filter { contact in
            let node = contact.hello.node
            return contact.stage.isSearching && names.insert(node.name).inserted
                && addresses.insert(node.address).inserted
        }
        return distinct.reversed()
    }

    /// The searching nodes that may be in one first view with this node.
    private var waiting: [Contact] { searching.filter { own.difference(from: $0.hello) == nil } }

    /// The voters by which this node and the waiting nodes count.
    var voters: Voters { own.voters(with: waiting.map(\.hello)) }

    private func votes(_ node: MeshNode, among voters: Voters) -> Bool {
        node.voter.map { voters.contains($0.address) } ?? false
    }

    private func isEnough(_ others: [Contact], among voters: Voters) -> Bool {
        let nodes = [own] + others.map(\.hello)
        return voters.accepts(seeds: own.seeds) && voters.isMajority(of: nodes.map(\.node))
            && (nodes.count >= own.expected || nodes.hasHistory)
    }

    /// The nodes whose addresses come before this node's address.
    private var earlier: [Contact] {
        contacts.filter { $0.hello.addressText < own.addressText }
    }

    // MARK: - Searching

    mutating func search(wallTime: Int64, _ connected: Set<UInt64>) -> Event? {
        let serving = reports.filter { $0.hasMajority && replacement(of: $0) == nil }
        if let running = serving.max(by: { ($0.id.time, $0.view) < ($1.id.time, $1.view) }) {
            guard running.voters.accepts(seeds: own.seeds) else { return .mismatch(own.mismatch(with: running.voters)) }
            enter(.candidate(running.id))
            return .found(RunningCluster(view: running.view, members: running.members, voters: running.voters))
        }
        for contact in contacts where isQuiet {
            guard case .invited(let view, _) = contact.stage, view.id.gatherer == contact.id, view.contains(own.node.id)
            else { continue }
            enter(invitation(view, connected))
            return nil
        }
        // Of two nodes that differ, the seed with the lesser address keeps waiting.
        let seeds = contacts.filter { $0.stage.isQuiet && own.seeds.contains($0.hello.addressText) }
        for seed in seeds where seed.hello.addressText < own.addressText || !own.seeds.contains(own.addressText) {
            if let difference = own.difference(from: seed.hello) { return .mismatch(difference) }
        }
        let waiting = waiting
        let voters = voters
        let canGather =
            votes(own.node, among: voters) && awake >= gathering.restsUntil && isEnough(waiting, among: voters)
        let present = waiting.map(\.hello.node.name).prefix(ControlLimit.membersMax)
        stage = .searching(isQuiet: isQuiet, canGather: canGather, present: Array(present))
        guard let chosen = choose(from: waiting, among: voters, canGather: canGather) else { return nil }
        propose(chosen, among: voters.refounded(at: wallTime), at: wallTime, connected)
        return nil
    }

    /// Returns the other members of the first view; nil if this node has to wait, or an earlier voter gathers.
    private mutating func choose(from waiting: [Contact], among voters: Voters, canGather: Bool) -> [Contact]? {
        // A survivor begins to listen only when it returns, so the wait for it does not count.
        let isWaiting = canGather && survivors.isEmpty
        let isOverdue = hasLasted(isWaiting, periods: Self.listeningPeriods)
        let ready = isOverdue ? waiting.filter(\.stage.isQuiet) : waiting
        let votersFirst =
            ready.filter { votes($0.hello.node, among: voters) } + ready.filter { !votes($0.hello.node, among: voters) }
        // Any node with a history may have the only copy of a group.
        let countMax = ([own] + waiting.map(\.hello)).hasHistory ? ControlLimit.membersMax : own.expected
        let chosen = Array(votersFirst.prefix(countMax - 1))
        let isPreceded = earlier.contains {
            if case .searching(_, let canGather, _) = $0.stage { canGather } else { false }
        }
        // Nodes that are started together get one period to arrive.
        let isComplete = chosen.count + 1 >= own.expected || hasLasted(isWaiting, periods: 1)
        guard canGather, isQuiet, !isPreceded, isComplete, chosen.allSatisfy(\.stage.isQuiet),
            isEnough(chosen, among: voters), leaseWait(for: chosen, among: voters) <= 0
        else { return nil }
        return chosen
    }

    /// Returns the time until no member of an earlier cluster can rely on a lease that these nodes have granted.
    ///
    /// No such member is left if all voters have restarted: a further node would have nothing to read that the new cluster changes.
    private func leaseWait(for others: [Contact], among voters: Voters) -> Int64 {
        let nodes = [own.node] + others.map(\.hello.node)
        let restarted = Set(nodes.filter { !$0.traits.hasRejoined }.compactMap(\.voter?.address))
        guard !voters.all.allSatisfy({ restarted.contains($0.address) }) else { return 0 }
        return others.reduce(0) { max($0, $1.since) } + leaseTerm - awake
    }

    private func invitation(_ view: FirstView, _ connected: Set<UInt64>) -> DiscoveryStage {
        .invited(view, unconnected: view.members.map(\.id).filter { $0 != own.node.id && !connected.contains($0) })
    }

    private mutating func searchAgain() -> Event? {
        // A gatherer that has given up a proposal keeps its precedence until its next step.
        enter(.searching(isQuiet: isQuiet, canGather: votes(own.node, among: voters), present: []))
        return nil
    }

    private mutating func begin(_ view: FirstView) -> Event {
        enter(.member(ClusterReport(id: view.id, view: 1, members: view.members, voters: view.voters)))
        return .founded(view)
    }

    // MARK: - The gatherer

    private mutating func propose(
        _ others: [Contact], among voters: Voters, at wallTime: Int64, _ connected: Set<UInt64>
    ) {
        gathering.attempts += 1
        let id = ClusterID(time: wallTime, gatherer: own.node.id, attempt: gathering.attempts)
        let members = ([own.node] + others.map(\.hello.node)).inRankOrder
        enter(invitation(FirstView(id: id, members: members, voters: voters), connected))
    }

    /// Begins the proposed view when all its members are ready, and gives it up when one of them cannot be.
    mutating func gather(_ view: FirstView, _ connected: Set<UInt64>) -> Event? {
        stage = invitation(view, connected)
        let others = contacts.filter { view.contains($0.id) }
        guard others.count + 1 == view.members.count else { return searchAgain() }
        // One entry for each end of each missing connection, and for each node that has not accepted.
        var blamed: [UInt64] = []
        for (node, stage) in others.map({ ($0.id, $0.stage) }) + [(own.node.id, stage)] {
            switch stage {
            case .invited(view, let unconnected): blamed += unconnected + unconnected.map { _ in node }
            case .invited(let former, _) where former.id.gatherer == own.node.id: blamed.append(node)
            case .searching(isQuiet: true, _, _): blamed.append(node)
            default: return searchAgain()
            }
        }
        guard !blamed.isEmpty else { return begin(view) }
        guard hasLasted(true, periods: Self.connectingPeriods.some) else { return nil }
        let worst = others.reversed().max { one, other in
            blamed.count { $0 == one.id } < blamed.count { $0 == other.id }
        }
        if case let rest = others.filter({ $0.id != worst?.id }), isEnough(rest, among: view.voters) {
            propose(rest, among: view.voters, at: view.id.time, connected)
        } else if hasLasted(true, periods: Self.connectingPeriods.all) {
            gathering.restsUntil = awake + Self.connectingPeriods.all * period
            return searchAgain()
        }
        return nil
    }

    // MARK: - An invited node

    /// Follows the gatherer. A node that loses it cannot know whether the view has begun, and so must not take part in
    /// another proposal before it has listened again.
    mutating func follow(_ view: FirstView, _ connected: Set<UInt64>) -> Event? {
        if let report = reports.filter({ $0.id == view.id }).max(by: { $0.view < $1.view }) {
            return report.contains(own.node.id) ? begin(view) : .startOver
        }
        guard let gatherer = contacts.first(where: { $0.id == view.id.gatherer }) else { return .startOver }
        guard case .invited(view, _) = gatherer.stage else { return searchAgain() }
        stage = invitation(view, connected)
        return nil
    }

    // MARK: - Progress

    /// The nodes that this node waits with and waits for.
    var progress: JoinProgress {
        var present = Set([own.node.name] + contacts.map(\.hello.node.name))
        for case .searching(_, _, let names) in contacts.map(\.stage) { present.formUnion(names) }
        let hellos = [own] + contacts.map(\.hello)
        let voters = voters
        var progress = JoinProgress(present: present.sorted(), expected: own.expected, votes: hellos.flatMap(\.votes))
        if !voters.isMajority(of: hellos.map(\.node)) {
            let answering = Set(hellos.map(\.addressText))
            progress.missingSeeds = voters.all.map(\.address).filter { !answering.contains($0) }
        }
        progress.withoutMajority = contacts.filter { $0.stage.report?.hasMajority == false }.map(\.hello.node.name)
            .sorted()
        progress.obstacle = obstacle(among: voters)
        return progress
    }

    private func obstacle(among voters: Voters) -> String? {
        if let difference = searching.lazy.compactMap({ own.difference(from: $0.hello) }).first { return difference }
        guard voters.accepts(seeds: own.seeds) else { return own.mismatch(with: voters) }
        let nodes = [own] + contacts.map(\.hello)
        if nodes.count > 1, !nodes.contains(where: { voters.contains($0.addressText) }) {
            return """
                The nodes listen at \(listed(nodes.map(\.addressText).sorted())), and none of these addresses is a voter's. \
                Spell each node's `listen` exactly like its seed.
                """
        }
        guard isEnough(waiting, among: voters), leaseWait(for: waiting, among: voters) > 2 * period else { return nil }
        return """
            The nodes wait until the leases of an earlier cluster have ended, which takes almost one `failureTimeout`. \
            `joinTimeout` must be longer than that.
            """
    }
}
