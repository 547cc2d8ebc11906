import Lockstep
import LockstepCoreTesting
import LockstepFabric
import LockstepProtocol

/// A run of a busy cluster with a fault that lasts, decided by a seed alone.
///
/// The nodes measure, demote and admit each other with the code that ships. The healthy members must stay and regain their speed,
/// all answers must fit one history, and the faulty node must return after its fault.
package struct LastingSimulation: Sendable {
    fileprivate let scenario: LastingScenario
    fileprivate let seed: UInt64
    fileprivate let rules: Rules
    fileprivate let isTraced: Bool

    /// Creates a run of a scenario, or of the scenario of the seed.
    package init(_ scenario: LastingScenario? = nil, seed: UInt64, rules: Rules = .all, isTraced: Bool = false) {
        self.scenario = scenario ?? LastingScenario(seed: seed)
        self.seed = seed
        self.rules = rules
        self.isTraced = isTraced
    }

    /// Runs to the end, or to the first broken promise.
    package func run() -> DurableSimulation.Result {
        SimulatedProcess.runAlone { LastingRun(self).run() }
    }
}

private final class LastingRun {
    /// The time that stands for a second of a node with the default settings: ten failure timeouts.
    private static let second: Int64 = 40_000
    /// The first quarantine is shorter than the default, so that most runs see a probation during the fault.
    private static let quarantine = 3 * second
    /// A throttled process runs around every sixth tick, because its discovery is stepped at ticks.
    private static let throttlePeriod = Int64(6 * ClusterWorld.tickInterval)
    private static let throttleQuota: Int64 = 100

    private let scenario: LastingScenario
    private let world: ClusterWorld
    private let workload: PacedWorkload
    /// The nodes that the members may leave out.
    private var blamed: [Int] = []
    /// The cluster's time at the last demotion of each node.
    private var demotions: [Int: Int64] = [:]

    private var now: Int64 { world.clock.now }
    private var answeredCount: Int { workload.book.answeredCount }

    init(_ simulation: LastingSimulation) {
        let scenario = simulation.scenario
        let random = SharedRandom(SeededRandom(seed: simulation.seed))
        let setup = DurableSetup(hostCount: scenario.nodeCount)
        let world = ClusterWorld(
            Self.cluster(of: scenario.nodeCount), rules: simulation.rules, random: random,
            trace: SimulationTrace(isOn: simulation.isTraced)
        ) {
            PacedWorkload(
                $0, scenario.isDurable ? setup.options : GroupOptions(), .everyone(atLeast: scenario.neededCount))
        }
        guard let workload = world.workload as? PacedWorkload else {
            preconditionFailure("a world must have the workload that it was given")
        }
        if scenario.isDurable {
            let directories = (0..<scenario.nodeCount).map { SimulatedDirectory("/\($0)", random: random) }
            world.disks = ClusterDisks(directories, damagedPaths: [], setup, hasFaults: false, in: world)
            world.seeds = ClusterSeeds(count: scenario.nodeCount, isTimely: false, in: world)
        }
        self.scenario = scenario
        self.world = world
        self.workload = workload
    }

    /// Returns a cluster of equal hosts, whose time limits have the proportions of the default settings.
    private static func cluster(of count: Int) -> ClusterScenario {
        func duration(_ time: Int64) -> Duration { .nanoseconds(ClusterWorld.stamp(time)) }
        var delays = SimulatedNetwork.Delays()
        delays.least = 10
        delays.most = 30
        var cluster = ClusterScenario(
            nodeCount: count, founderCount: count, groupSizes: [.max], events: [], delays: delays, isCoherent: false,
            paces: Array(repeating: 10, count: count), breakAfter: second,
            settings: MembershipSettings(timeout: second / 10, heartbeatInterval: 600, backoff: 300),
            healTime: 1_000 * second)
        cluster.lagLimits = LagLimits(
            lag: duration(second / 50), standstill: duration(second), quarantine: duration(quarantine),
            expectedNodes: count)
        cluster.callTimeout = 30 * second
        cluster.diskTimeout = 5 * second
        cluster.diskLatencies = [20, 50]
        cluster.lateMessageDelay = 200
        return cluster
    }

    func run() -> DurableSimulation.Result {
        defer { world.dissolve() }
        note("\(scenario)")
        world.check { try runCourse() }
        let violation = world.violation
        world.disks?.crashAll()
        note(violation.map { "\($0)" } ?? "all nodes are back, and every replica has all calls")
        return DurableSimulation.Result(
            violation: violation, eventCount: world.clock.eventCount, answeredCount: answeredCount,
            trace: world.trace.lines)
    }

    private func note(_ text: String) { world.trace.note(at: now, text) }

    // MARK: - The course

    private func runCourse() throws {
        world.begin()
        try expect("the cluster begins", withinSeconds: 5) { world.isAtRest }
        world.checkInstallation = { [unowned self] in try check($0) }
        let ranked = world.alive.first?.view?.members.map(\.peer.index) ?? []
        let node = ranked[scenario.rank]
        let others = world.random.draw { $0.shuffled(ranked.filter { $0 != node }) }
        let minority = Array(others.prefix(scenario.nodeCount - scenario.neededCount))
        // The other end of a dead channel may be left out too.
        workload.callers = Array(others.suffix(scenario.fault == .deadChannel ? 1 : 2))
        if scenario.course == .killsBefore { try kill(minority) }
        let usualRate = try countAnswers(seconds: 1)

        begin(Impairment(fault: scenario.fault, node: node, others: others, began: now, random: world.random))
        switch scenario.course {
        case .lasts, .killsBefore:
            try checkSpeed(usualRate: usualRate)
        case .endsInQuarantine:
            try expect("the slow node is demoted", withinSeconds: 5) { demotions[node] != nil }
        case .killsInQuarantine:
            try expect("the slow node is demoted", withinSeconds: 5) { demotions[node] != nil }
            try pass(Int64(world.random.pick(1...Int(Self.second))))
            try kill(minority)
            let before = answeredCount
            try expect("the majority with the slow node serves", withinSeconds: 8) { answeredCount > before + 2 }
        }

        note("the fault ends")
        world.impairment = nil
        world.staysDown = []
        for index in ranked { world.startIfDown(index) }
        try expect("all nodes return", withinSeconds: 15) { world.alive.count(where: \.isMember) == ranked.count }
        workload.callers = []
        try expect("every replica has all calls", withinSeconds: 15) { world.isAtRest }
    }

    private func begin(_ impairment: Impairment) {
        note("the fault begins at node \(impairment.node); the other nodes are \(impairment.others)")
        world.impairment = impairment
        blamed += impairment.blamed
        if impairment.fault == .throttled { throttle(impairment.node) }
    }

    private func throttle(_ node: Int) {
        guard world.impairment != nil else { return }
        let tick = (now / Self.throttlePeriod + 1) * Self.throttlePeriod
        world.alive.first { $0.index == node }?.pause(until: tick - Self.throttleQuota / 2)
        world.clock.schedule(at: tick + Self.throttleQuota / 2) { [unowned self] in throttle(node) }
    }

    /// Kills some nodes one after the other, so that a view can follow each death.
    private func kill(_ nodes: [Int]) throws {
        for node in nodes {
            blamed.append(node)
            world.staysDown.insert(node)
            world.happen(.crash(node: node, pushes: 0, isKnown: false))
            try pass(Self.second / 2)
        }
    }

    // MARK: - Time

    private func pass(_ time: Int64) throws {
        world.run(to: now + time)
        if let violation = world.violation { throw violation }
    }

    private func expect(_ goal: String, withinSeconds seconds: Int64, _ isReached: () -> Bool) throws {
        guard world.run(to: now + seconds * Self.second, until: isReached) else {
            throw Violation(.progress, "It takes over \(seconds) seconds until \(goal): \(workload.summary).")
        }
    }

    /// Runs for a time, and returns the number of updates that were answered in it. Throws after three seconds without an answer.
    @discardableResult
    private func countAnswers(seconds: Int64) throws -> Int {
        let end = now + seconds * Self.second
        let first = answeredCount
        while now < end {
            let before = answeredCount
            try expect("the next update is answered", withinSeconds: 3) { answeredCount > before }
        }
        return answeredCount - first
    }

    // MARK: - Checks

    private func checkSpeed(usualRate: Int) throws {
        try countAnswers(seconds: 5)
        let rate = try countAnswers(seconds: 1)
        let sentence =
            "Five seconds into the fault \(rate) updates are answered in a second, and \(usualRate) before it."
        note(sentence)
        if scenario.regainsSpeed, 10 * rate < 8 * usualRate { throw Violation(.speed, sentence) }
    }

    private func check(_ installation: Installation) throws {
        let view = installation.view
        let time = Int64(installation.decision.time)
        for member in installation.silent + installation.slow where !blamed.contains(member.peer.index) {
            throw Violation(.exclusion, "View \(view.number) leaves out the healthy node \(member.name).")
        }
        for member in installation.slow {
            demotions[member.peer.index] = time
            guard view.members.count >= scenario.neededCount else {
                throw Violation(.majority, "The demotion of node \(member.name) leaves only \(view.names).")
            }
            guard scenario.regainsSpeed || world.impairment == nil else {
                throw Violation(.exclusion, "Node \(member.name) is demoted, although the cluster has to keep it.")
            }
        }
        // After the kills the demoted node has a pardon.
        guard scenario.course != .killsInQuarantine else { return }
        for member in installation.joined {
            guard let demoted = demotions[member.peer.index] else { continue }
            if time - demoted < ClusterWorld.stamp(Self.quarantine) {
                throw Violation(.quarantine, "View \(view.number) admits node \(member.name) during its quarantine.")
            }
            if world.impairment != nil, scenario.fault != .deadChannel {
                throw Violation(.probation, "View \(view.number) admits node \(member.name), which is still slow.")
            }
        }
    }
}

extension SimulationCampaign {
    /// Runs of clusters with faults that last.
    package init(lastingSeeds seeds: Range<UInt64>, rules: Rules = .all) {
        self.init(seeds: seeds) { seed in
            let result = LastingSimulation(seed: seed, rules: rules).run()
            return Outcome(
                violation: result.violation, deliveryCount: result.answeredCount, eventCount: result.eventCount)
        }
    }
}
