import CLockstep
import Lockstep
import LockstepFabric
import LockstepProtocol

/// All nodes of a simulated cluster, the channels between them, and the faults.
final class ClusterWorld {
    let scenario: ClusterScenario
    let rules: Rules
    /// The clock that the replicas' clocks follow. An event is outside all processes until it enters one.
    let clock = VirtualClock { time in
        lockstep_simulate_time(ClusterWorld.stamp(time) + 1)
        lockstep_simulate_process(nil)
    }
    let random: SharedRandom
    let trace: SimulationTrace
    private(set) lazy var workload = makeWorkload(self)
    private let makeWorkload: (ClusterWorld) -> any Workload
    /// The data directories of the nodes; nil if they have none.
    var disks: ClusterDisks?
    /// True if a node may have had another directory in an earlier cluster. Each process then has a name of its own, because a
    /// new directory of the same name would replace a voter.
    var movesDirectories = false
    /// The seeds through which nodes found and find clusters; nil if the world has one cluster, which all nodes know.
    var seeds: ClusterSeeds?
    /// The time before which no link and no node is slow.
    var calmUntil: Int64 = 0
    /// True if the nodes write the blocks of large messages into each other's buffers, as over RDMA.
    var placesBlocks = false
    /// The fault that lasts at present, if any.
    var impairment: Impairment?
    /// Checks each view change, at each member that installs it.
    var checkInstallation: ((Installation) throws -> Void)?
    /// The nodes that never start again.
    var staysDown: Set<Int> = []
    /// The views of each cluster.
    var histories: [UInt64?: ClusterHistory] = [:]
    /// The views of a world without seeds.
    var history: ClusterHistory { histories[0] ?? ClusterHistory() }
    private(set) var violation: Violation?
    private(set) var isHealed = false
    /// The time at which a process last ended because of an update, or because it had been asked to leave.
    private(set) var lastEnd: Int64 = 0
    /// The processes stopped in the middle of a turn, the last one innermost.
    var stoppedInTurn: [ClusterProcess] = []
    private var nodes: [ClusterProcess?]
    private(set) var processes: [UInt64: ClusterProcess] = [:]
    private var channels: [ClusterChannel] = []
    private var cuts: [[Int64]]
    private var lastMajority: [UInt64: Int64] = [:]

    init(
        _ scenario: ClusterScenario, rules: Rules, random: SharedRandom, trace: SimulationTrace,
        workload: @escaping (ClusterWorld) -> any Workload
    ) {
        makeWorkload = workload
        self.scenario = scenario
        self.rules = scenario.hasArbiter ? rules : rules.subtracting(.arbiter)
        self.random = random
        self.trace = trace
        nodes = Array(repeating: nil, count: scenario.nodeCount)
        cuts = Array(repeating: Array(repeating: 0, count: scenario.nodeCount), count: scenario.nodeCount)
    }

    func report(_ violation: Violation) {
        if self.violation == nil { self.violation = violation }
    }

    /// Runs a check, and reports any violation.
    func check(_ body: () throws -> Void) {
        do {
            try body()
        } catch let violation as Violation {
            report(violation)
        } catch {
            report(Violation(.linearizability, "\(error)"))
        }
    }

    /// Breaks reference cycles.
    func dissolve() {
        clock.stop()
        lockstep_simulate_time(0)
        workload.dissolve()
        for (_, process) in processes.sorted(by: { $0.key < $1.key }) { process.engine.dissolve() }
        for process in processes.values { process.dissolve() }
        // Closing the connections has scheduled more messages.
        clock.stop()
        nodes = []
        processes = [:]
        channels = []
    }

    // MARK: - Processes

    var alive: [ClusterProcess] { nodes.compactMap { $0 }.filter(\.isAlive) }

    func process(_ member: MemberRecord) -> ClusterProcess {
        guard let process = processes[member.incarnation] else {
            preconditionFailure("a member must be a process that was started")
        }
        return process
    }

    /// True if nodes read each other's memory as it is.
    var sharesMemory: Bool { scenario.isCoherent }

    /// Returns the clock reading for a time: 10,000 times as much, as users of replicas count in milliseconds.
    static func stamp(_ time: Int64) -> Int64 { time * 10_000 }

    /// Starts the founders, all connected.
    func found() {
        let founders = (0..<scenario.founderCount).map { start($0) }
        guard seeds == nil else { return workload.begin(in: self) }
        connectAll()
        let view = MembershipView(number: 1, members: founders.map(\.record), voters: firstVoters(founders))
        check { try founders[0].history.note(view, by: "the founders") }
        for founder in founders { founder.begin(in: view) }
        workload.begin(in: self)
    }

    /// Returns the voters of a world without seeds: its founders, unless they are on one host. Nodes with directories are all voters,
    /// because the voters of a durable group would otherwise change from one cluster to the next.
    private func firstVoters(_ founders: [ClusterProcess]) -> Voters? {
        guard !sharesMemory else { return nil }
        guard disks != nil else { return Voters(seeds: founders.compactMap(\.record.voter?.address)) }
        let voters = (0..<scenario.nodeCount).filter { !scenario.readers.contains($0) }
        return Voters(seeds: voters.map { SimulatedMember.voter(of: Peer($0)).address })
    }

    @discardableResult
    func start(_ index: Int) -> ClusterProcess {
        let rejoining = nodes[index].flatMap { $0.isExcluded && seeds != nil ? $0 : nil }
        let process = ClusterProcess(
            index: index, incarnation: scenario.firstIncarnation + UInt64(processes.count), world: self,
            retained: rejoining?.engine.member.pollers.retained ?? RetainedState())
        if seeds != nil { process.cluster = nil }
        process.formerIncarnation = nodes[index]?.incarnationToRejoinAfter
        nodes[index] = process
        processes[process.record.incarnation] = process
        return process
    }

    /// Starts a node unless it runs, or its directory cannot be used now.
    func startIfDown(_ index: Int) {
        guard !staysDown.contains(index) else { return }
        if nodes[index]?.isAlive != true, disks?.isAvailable(to: index) != false { start(index) }
    }

    func noteCrash(of process: ClusterProcess) {
        guard process.diesKnown else { return }
        for other in alive where areNeighbours(other, process) { other.tell(.dead(process)) }
    }

    /// True if both are on one host, whose kernel reports deaths. With shared memory all nodes are on one host;
    /// otherwise the even nodes share one, and the odd nodes another.
    private func areNeighbours(_ one: ClusterProcess, _ other: ClusterProcess) -> Bool {
        scenario.isCoherent || one.index % 2 == other.index % 2
    }

    /// Returns the members of a view that `process` knows to be dead, and need not count.
    func dead(of view: MembershipView, knownTo process: ClusterProcess) -> PeerSet {
        PeerSet(
            view.members.filter { member in
                let member = self.process(member)
                return !member.isAlive && member.diesKnown && areNeighbours(member, process)
            }.map(\.peer))
    }

    /// Stops a process that is out of the view. Unless it left voluntarily, it restarts as a new incarnation.
    func noteExclusion(of process: ClusterProcess) {
        process.stop()
        guard process.machine?.role != .out(.left) else { return lastEnd = clock.now }
        process.isExcluded = true
        let index = process.index
        clock.schedule(after: random.pick(10...2_000)) { [unowned self] in
            startIfDown(index)
        }
    }

    /// Schedules the restart of a process that an update has ended.
    func noteEnd(of process: ClusterProcess) {
        lastEnd = clock.now
        let index = process.index
        clock.schedule(after: random.pick(100...5_000)) { [unowned self] in
            startIfDown(index)
        }
    }

    // MARK: - Channels

    private var isCalm: Bool { isHealed || clock.now < calmUntil }

    var delays: SimulatedNetwork.Delays { isCalm ? SimulatedNetwork.Delays() : scenario.delays }

    func pace(of index: Int) -> Int { isCalm ? 5 : scenario.paces[index] }

    func isCut(from: Int, to: Int) -> Bool {
        clock.now < cuts[from][to] || impairment?.cuts(from, to) == true
    }

    func canTalk(_ one: ClusterProcess, _ other: ClusterProcess) -> Bool {
        one.isAlive && other.isAlive && !isCut(from: one.index, to: other.index)
            && !isCut(from: other.index, to: one.index)
    }

    func channel(_ process: ClusterProcess, with member: MemberRecord) -> ClusterChannel? {
        processes[member.incarnation].flatMap { channel(process, $0) }
    }

    /// Returns the channel to the process that currently runs at a node.
    func channel(_ process: ClusterProcess, at index: Int) -> ClusterChannel? {
        nodes[index].flatMap { channel(process, $0) }
    }

    private func channel(_ one: ClusterProcess, _ other: ClusterProcess) -> ClusterChannel? {
        guard one !== other else { return nil }
        return channels.first { $0.isOpen && $0.ends.contains { $0 === one } && $0.ends.contains { $0 === other } }
    }

    /// Opens the missing channels between the processes of each cluster.
    func connectAll() {
        let alive = alive.filter { $0.cluster != nil }
        for (place, one) in alive.enumerated() {
            for other in alive[..<place]
            where one.cluster == other.cluster && canTalk(one, other) && channel(one, other) == nil {
                channels.append(ClusterChannel(one, other, world: self))
                one.tell(.connected(other))
                other.tell(.connected(one))
            }
        }
    }

    // MARK: - Time

    static let tickInterval = 400

    /// Runs the periodic work: channels break and open, learners find a member to ask, and the cluster is checked.
    func tick() {
        for channel in channels { channel.check() }
        channels.removeAll { !$0.isOpen }
        seeds?.tick()
        connectAll()
        for learner in alive where learner.machine == nil && seeds?.isCandidate(learner) != false {
            let members = alive.filter { $0.isMember && $0.cluster == learner.cluster && canTalk($0, learner) }
            guard !members.isEmpty, let view = members[random.pick(0...members.count - 1)].view else { continue }
            learner.note("learns of view \(view.number)")
            learner.begin(in: view)
        }
        checkServing()
        for process in alive { check { try process.engine.program.checkDeadlines() } }
    }

    func happen(_ event: ClusterScenario.Event) {
        trace.note(at: clock.now, "\(event)")
        switch event {
        case .crash(let node, let pushes, let isKnown): nodes[node]?.crash(after: pushes, isKnown: isKnown)
        case .failInChange(let node, let pushes, let cutOff): nodes[node]?.failInChange(after: pushes, cutOff: cutOff)
        case .start(let node): startIfDown(node)
        case .pause(let node, let duration): pause(node, for: min(duration, scenario.healTime - clock.now))
        case .pauseInUpdate(let node, let duration): nodes[node]?.engine.interruptUpdate(for: duration)
        case .starve(let node, let duration): nodes[node]?.starve(until: min(clock.now + duration, scenario.healTime))
        case .complain(let node, let other): nodes[node]?.tell(.complaint(of: Peer(other)))
        case .leave(let node): nodes[node]?.engine.leave()
        case .reset(let node, let other): reset(node, other)
        case .updates(let node, let group, let count): nodes[node]?.engine.program.call(group, count: count)
        case .badUpdate(let node, let group): nodes[node]?.engine.program.callBadly(group)
        case .query(let node, let group, let consistency): nodes[node]?.engine.program.query(group, consistency)
        case .cut(let senders, let receivers, let duration):
            cut(from: senders, to: receivers, for: duration)
        }
    }

    /// Pauses a node. Half of the pauses begin in the middle of a turn.
    private func pause(_ node: Int, for duration: Int64) {
        if let engine = nodes[node]?.engine, random.oneIn(2) {
            engine.interrupt(after: random.pick(0...100), for: duration)
        } else {
            nodes[node]?.pause(until: clock.now + duration)
        }
    }

    private func cut(from senders: [Int], to receivers: [Int], for duration: Int64) {
        let end = min(clock.now + duration, scenario.healTime)
        for sender in senders {
            for receiver in receivers { cuts[sender][receiver] = max(cuts[sender][receiver], end) }
        }
    }

    private func reset(_ node: Int, _ other: Int) {
        guard let process = nodes[node], let channel = channel(process, at: other) else { return }
        channel.close()
        connectAll()
    }

    func cutOff(_ process: ClusterProcess, for duration: Int64) {
        process.note("is cut off for \(duration) ns")
        cut(from: [process.index], to: Array(nodes.indices), for: duration)
        cut(from: Array(nodes.indices), to: [process.index], for: duration)
    }

    /// Ends all faults, and gives every live process work to do.
    func heal() {
        trace.note(at: clock.now, "all faults end")
        isHealed = true
        for process in alive { process.heal() }
        workload.heal()
    }

    /// Checks that a member stops serving once it has been cut off from the majority for long.
    private func checkServing() {
        for process in alive where process.isMember {
            guard let view = process.view else { continue }
            let reachesMajority = view.isMajority(besides: dead(of: view, knownTo: process)) { member in
                let other = self.process(member)
                return other === process || canTalk(process, other) && !other.isPaused
            }
            let last = lastMajority[process.record.incarnation] ?? clock.now
            guard !reachesMajority, process.runs else {
                lastMajority[process.record.incarnation] = clock.now
                continue
            }
            lastMajority[process.record.incarnation] = last
            if process.serves, clock.now - max(last, process.servesSince) > 3 * scenario.settings.timeout {
                report(Violation(.majority, "\(process.name) goes on, although it was cut off at \(last) ns."))
            }
        }
    }
}
