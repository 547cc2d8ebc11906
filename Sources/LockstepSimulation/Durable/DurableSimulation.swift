import CLockstep
import Lockstep
import LockstepProtocol
import LockstepTesting

/// A run of a durable group through several clusters that follow each other on the same disks, decided by a seed alone.
///
/// Each cluster but the last ends with a crash of all nodes. The answers of all clusters must fit one history. In the last one the
/// faults end: the group must answer again, and each replica must show that history.
package struct DurableSimulation: Sendable {
    fileprivate let seed: UInt64
    fileprivate let faults: ClusterFaults
    fileprivate let rules: Rules
    fileprivate let isTraced: Bool

    /// Creates a run. Disks fail only if `faults` has ``ClusterFaults/crash``; all nodes restart in any case.
    package init(seed: UInt64, faults: ClusterFaults = .all, rules: Rules = .all, isTraced: Bool = false) {
        (self.seed, self.faults, self.rules, self.isTraced) = (seed, faults, rules, isTraced)
    }

    /// The result of a run.
    package struct Result: Sendable {
        /// The first broken promise, nil if all were kept.
        package let violation: Violation?
        package let eventCount: Int
        /// The number of updates that were answered.
        package let answeredCount: Int
        package let trace: [String]
    }

    /// Runs to the end, or to the first broken promise.
    package func run() -> Result {
        SimulatedProcess.runAlone {
            defer { lockstep_simulate_time(0) }
            return DurableRun(self).run()
        }
    }
}

/// The state of a run that outlives its clusters.
private final class DurableRun {
    private let simulation: DurableSimulation
    private let random: SharedRandom
    private let trace: SimulationTrace
    private let setup: DurableSetup
    private let damage: DirectoryDamage
    private let book = CallBook()
    /// The directory of each node of the next cluster. The founders come first.
    private var directories: [SimulatedDirectory]
    private var time: Int64 = 0
    private var nextIncarnation: UInt64 = 1
    private var eventCount = 0

    init(_ simulation: DurableSimulation) {
        let random = SharedRandom(SeededRandom(seed: simulation.seed))
        (self.simulation, self.random, damage) = (simulation, random, DirectoryDamage(random))
        trace = SimulationTrace(isOn: simulation.isTraced)
        setup = random.draw { DurableSetup(&$0) }
        directories = "abcde".prefix(setup.nodeCount).map { SimulatedDirectory("/\($0)", random: random) }
    }

    func run() -> DurableSimulation.Result {
        trace.note(at: 0, "\(setup)")
        var violation: Violation?
        do { try runClusters() } catch { violation = error }
        trace.note(at: time, violation.map { "\($0)" } ?? "the group answers, and every replica has all calls")
        return .init(
            violation: violation, eventCount: eventCount, answeredCount: book.answeredCount, trace: trace.lines)
    }

    private func runClusters() throws(Violation) {
        for _ in 0..<random.pick(1...4) {
            try withCluster(simulation.faults, runUntilCrash)
            strikeDirectories()
        }
        // A cluster that has lost its majority needs another restart.
        if try withCluster(simulation.faults, runUntilRest) { return }
        try withCluster([]) { if !runUntilRest($0) { $0.reportStall() } }
    }

    // MARK: - One cluster

    /// Founds a cluster, lets `body` run it, and kills its nodes.
    private func withCluster<Value>(_ faults: ClusterFaults, _ body: (ClusterWorld) -> Value) throws(Violation) -> Value
    {
        let world = makeWorld(faults)
        defer { world.dissolve() }
        trace.note(at: time, "a new cluster: \(world.scenario)")
        book.noteRestart()
        world.clock.schedule(at: time) { world.begin() }
        let value = body(world)
        for (_, process) in world.processes.sorted(by: { $0.key < $1.key }) {
            process.note("at its end \(process.engine.member.condition(of: DurableSetup.group))")
        }
        world.disks?.crashAll()
        time = world.clock.now + 1_000
        nextIncarnation += UInt64(world.processes.count)
        eventCount += world.clock.eventCount
        if let violation = world.violation { throw violation }
        return value
    }

    private func makeWorld(_ faults: ClusterFaults) -> ClusterWorld {
        // A majority of blank directories rightly creates a new group, so it never runs without the other nodes.
        let blanks = directories.count { DirectoryContents($0).isBlank }
        let majority = setup.nodeCount / 2 + 1
        let faults = blanks < majority ? faults : []
        let founders = blanks < majority && random.oneIn(2) ? majority : setup.nodeCount
        var scenario = random.draw {
            ClusterScenario.draw(&$0, faults: faults, for: setup, founders: founders, start: time)
        }
        scenario.firstIncarnation = nextIncarnation
        let world = ClusterWorld(scenario, rules: simulation.rules, random: random, trace: trace) { [setup, book] in
            DurableWorkload($0, setup, book)
        }
        world.disks = ClusterDisks(
            directories, damagedPaths: damage.paths, setup, hasFaults: faults.contains(.crash), in: world)
        return world
    }

    /// Runs until all nodes crash: under load, at any time, or at a disk access, which is usually part of the recovery.
    private func runUntilCrash(_ world: ClusterWorld) {
        var end = world.scenario.healTime
        if random.oneIn(6) { end = Int64(random.pick(Int(time) + 1...Int(end))) }
        if random.oneIn(3) { world.disks?.accessesLeft = random.pick(1...120 * setup.nodeCount) }
        world.run(to: end) { world.disks?.isDown == true }
    }

    /// Runs through the faults and on until all is done. Returns false if the membership has too few nodes left for that.
    private func runUntilRest(_ world: ClusterWorld) -> Bool {
        let timeout = world.scenario.settings.timeout
        world.run(to: world.scenario.healTime)
        guard world.violation == nil else { return false }
        world.heal()
        world.run(to: world.clock.now + 2 * timeout)
        guard world.hasMajority else { return false }
        if world.run(to: world.clock.now + ClusterSimulation.patience * timeout, until: { world.isAtRest }) {
            return true
        }
        if world.hasMajority { world.reportStall() }
        return false
    }

    // MARK: - Between two clusters

    /// Chooses the next founders, and may cut the power and damage their directories.
    private func strikeDirectories() {
        directories = random.draw { $0.shuffled(directories) }
        guard !random.oneIn(4) else { return }
        trace.note(at: time, "all hosts lose power")
        for directory in directories { directory.failPower() }
        guard simulation.faults.contains(.crash), !random.oneIn(3) else { return }
        for line in damage.strike(directories) { trace.note(at: time, line) }
    }
}

extension SimulationCampaign {
    /// Runs of a durable group, with restarts and faults.
    package init(seeds: Range<UInt64>, durableWith faults: ClusterFaults, rules: Rules = .all) {
        self.init(seeds: seeds) { seed in
            let result = DurableSimulation(seed: seed, faults: faults, rules: rules).run()
            return Outcome(
                violation: result.violation, deliveryCount: result.answeredCount, eventCount: result.eventCount)
        }
    }
}
