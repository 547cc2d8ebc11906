import Lockstep
import LockstepCoreTesting
import LockstepLog
import LockstepProtocol

/// A run of a durable group through several clusters that follow each other on the same disks, decided by a seed alone.
///
/// Each cluster ends with a crash of all nodes. The answers of all clusters must fit one history. When the faults end, only some
/// majority of the directories is started: the group must answer again, and each replica must show that history.
package struct DurableSimulation: Sendable {
    fileprivate let seed: UInt64
    fileprivate let faults: ClusterFaults
    fileprivate let rules: Rules
    fileprivate let isTraced: Bool
    fileprivate let drifts: Bool

    /// Creates a run. Disks fail only if `faults` has ``ClusterFaults/crash``; all nodes restart in any case.
    ///
    /// - Parameter drifts: True if replicas come to differ. They must be equal again after the faults.
    package init(
        seed: UInt64, faults: ClusterFaults = .all, rules: Rules = .all, drifts: Bool = false, isTraced: Bool = false
    ) {
        self.drifts = drifts
        self.seed = seed
        self.faults = faults
        self.rules = rules
        self.isTraced = isTraced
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
        SimulatedProcess.runAlone { DurableRun(self).run() }
    }
}

/// The state of a run that outlives its clusters.
private final class DurableRun {
    private let simulation: DurableSimulation
    private let random: SharedRandom
    private let trace: SimulationTrace
    private let setup: DurableSetup
    private let damage: DirectoryDamage
    private let book = CallChecker()
    /// The directory of each node of the next cluster. The founders come first.
    private var directories: [SimulatedDirectory]
    private var time: Int64 = 0
    private var nextIncarnation: UInt64 = 1
    private var eventCount = 0
    /// The identities of the directories when all of them were last seen to be voters.
    private var completeVoters: Set<UInt64> = []
    private var hasOldCopy = false

    init(_ simulation: DurableSimulation) {
        let random = SharedRandom(SeededRandom(seed: simulation.seed))
        self.simulation = simulation
        damage = DirectoryDamage(random)
        self.random = random
        trace = SimulationTrace(isOn: simulation.isTraced)
        setup = random.draw { DurableSetup(&$0, drifts: simulation.drifts) }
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
            try withCluster(of: random.oneIn(4) ? enoughNodes : setup.nodeCount, simulation.faults, runUntilCrash)
            strikeDirectories()
        }
        let nodes = enoughNodes
        trace.note(at: time, "\(nodes) of \(setup.nodeCount) directories must serve")
        // A cluster that has lost its majority needs another restart.
        if try !withCluster(of: nodes, simulation.faults, { $0.runUntilRest() }) { try serve(on: nodes) }
        if nodes < setup.nodeCount { try serve(on: setup.nodeCount) }
        guard setup.hasFixedVoters, setup.nodeCount > 2, !damage.mayCauseRefusal, simulation.faults.contains(.crash)
        else { return }
        // These faults need intact directories. A bad block that no node has read becomes damage when its file is reused as the tail.
        guard !directories.contains(where: \.hasUnreadableBlock) else { return }
        // A lost directory stays a voter until all disks have recorded its replacement.
        guard enoughNodes == setup.majority else { return }
        switch random.pick(0...3) {
        case 0: try corruptLastBatch()
        case 1: try putBackOldCopy()
        case 2: try restore()
        default: break
        }
    }

    /// The number of directories, from the first on, with which the group must recover.
    private var enoughNodes: Int {
        let contents = directories.map(DirectoryContents.init)
        let identities = contents.map(\.identity)
        guard damage.isRepaired(in: contents) else { return setup.nodeCount }
        // No later vote is consulted: failures must not have changed the voters.
        if setup.hasFixedVoters, completeVoters == Set(identities) { return setup.majority }
        let established = contents.compactMap(\.sets.first?.id).max()
        let sets = contents.map(\.sets).filter { $0.last.map { $0.id >= established ?? $0.id } == true }.joined()
        return (setup.majority..<setup.nodeCount).first { count in
            sets.allSatisfy { $0.voters.count(among: Set(identities.prefix(count))) >= $0.majority }
        } ?? setup.nodeCount
    }

    // MARK: - Faults that need a certain past

    /// A bare majority answers. One holder then loses its last batch, and recovers with the directories that were absent.
    private func corruptLastBatch() throws(Violation) {
        try serve(on: setup.majority)
        guard let line = damage.corruptLastBatch(of: directories[0]) else { return }
        trace.note(at: time, line)
        directories[1...].reverse()
        try serve(on: DirectoryContents(directories[0]).isDamaged ? setup.nodeCount : setup.majority)
    }

    /// A bare majority answers. One holder is then put back from an earlier copy, and recovers with the directories that were
    /// absent. That may begin a second history, but the other holders must keep the first.
    private func putBackOldCopy() throws(Violation) {
        let copy = directories[0].copy()
        try serve(on: setup.majority)
        let holders = directories[1..<setup.majority].map { ($0, DirectoryContents($0).history) }
        trace.note(at: time, "\(copy.path) is put back from an old copy")
        directories[0] = copy
        hasOldCopy = true
        directories[1...].reverse()
        book.forgetAnswers()
        try serve(on: setup.majority)
        try serve(on: setup.nodeCount)
        for case (let directory, let before?) in holders {
            let kept = DirectoryContents(directory).history?.outline.commonPrefix(with: before.outline) ?? 0
            guard kept < before.marked else { continue }
            throw Violation(.nothingLost, "\(directory.path) has cut its \(before.marked) marked entries to \(kept).")
        }
    }

    /// All directories are restored from one backup. A majority answers, and the rest must not do so by itself.
    private func restore() throws(Violation) {
        trace.note(at: time, "all directories are restored from \(directories[0].path)")
        let origin = random.next() | 1
        do {
            let backup = try LogStore.open(SimulatedDisk(directories[0]), .read)
            directories = try directories.map { former in
                let directory = SimulatedDirectory(former.path, random: random)
                let manifest = Manifest(owner: backup.manifest.owner, identity: random.next())
                try DirectoryCopy(on: SimulatedDisk(directory)).fill(from: backup, as: manifest, coding: .wire) {
                    $1.restore(as: origin)
                }
                return directory
            }
        } catch {
            // A backup also reads the history before the last snapshot, which no node repairs.
            guard !damage.paths.contains(directories[0].path) else { return }
            throw Violation(.integrity, "A restore fails. \(error)")
        }
        try serve(on: setup.majority)
        directories.reverse()
        try withCluster(of: setup.nodeCount - setup.majority, nil) { world in
            world.run(to: world.scenario.healTime)
            world.heal()
            world.run(to: world.clock.now + 5 * world.scenario.settings.timeout)
        }
        try serve(on: setup.nodeCount)
    }

    // MARK: - One cluster

    /// Runs a calm cluster on the first directories until it has answered an update, and each replica has shown all calls.
    private func serve(on nodes: Int) throws(Violation) {
        try withCluster(of: nodes, nil) { if !$0.runUntilRest() { $0.reportStall() } }
    }

    /// Founds a cluster on the first directories, lets `body` run it, and kills its nodes.
    ///
    /// - Parameter faults: Nil for a calm cluster, in which nothing happens until it is healed.
    private func withCluster<Value>(of nodes: Int, _ faults: ClusterFaults?, _ body: (ClusterWorld) -> Value)
        throws(Violation) -> Value
    {
        let world = makeWorld(of: nodes, faults)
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
        noteVoters()
        return value
    }

    private func noteVoters() {
        let contents = directories.map(DirectoryContents.init)
        let identities = Set(contents.map(\.identity))
        if contents.allSatisfy({ $0.sets.map { Set($0.voters.keys) } == [identities] }) { completeVoters = identities }
    }

    private func makeWorld(of nodes: Int, _ wanted: ClusterFaults?) -> ClusterWorld {
        // A majority of blank directories rightly creates a new group, so it never runs without the other nodes.
        let blanks = directories.count { DirectoryContents($0).isBlank }
        let faults = blanks < setup.majority ? wanted ?? [] : []
        let nodes = blanks < setup.majority ? nodes : setup.nodeCount
        let founders = blanks < setup.majority && random.oneIn(2) ? min(setup.majority, nodes) : nodes
        var scenario = random.draw {
            ClusterScenario.draw(&$0, faults: faults, for: setup, nodeCount: nodes, founders: founders, start: time)
        }
        scenario.firstIncarnation = nextIncarnation
        if wanted == nil {
            scenario.events = []
            scenario.healTime = time + 1
        }
        let allowsRefusals = hasOldCopy || damage.mayCauseRefusal
        let world = ClusterWorld(scenario, rules: simulation.rules, random: random, trace: trace) { [setup, book] in
            DurableWorkload($0, setup, book, allowsRefusals: allowsRefusals)
        }
        world.movesDirectories = true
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
    package init(seeds: Range<UInt64>, durableWith faults: ClusterFaults, rules: Rules = .all, drifts: Bool = false) {
        self.init(seeds: seeds) { seed in
            let result = DurableSimulation(seed: seed, faults: faults, rules: rules, drifts: drifts).run()
            return Outcome(
                violation: result.violation, deliveryCount: result.answeredCount, eventCount: result.eventCount)
        }
    }
}
