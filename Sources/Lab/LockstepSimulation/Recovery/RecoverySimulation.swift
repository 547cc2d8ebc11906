import Lockstep
import LockstepCoreTesting
import LockstepProtocol

/// A run of hosts with a durable group that no operator looks after, decided by a seed alone.
///
/// The nodes find each other through their seeds, and found, leave and join clusters by the rules that ship. Any of them
/// may crash, stop or be cut off, also all at once. When the faults end, the network heals and only the dead nodes of some
/// majority start. The group must then answer, and the answers of all clusters must fit one history.
package struct RecoverySimulation: Sendable {
    fileprivate let seed: UInt64
    fileprivate let faults: ClusterFaults
    fileprivate let rules: Rules
    fileprivate let isTraced: Bool

    /// Creates a run. Hosts crash and start again in any case; `faults` names the other faults.
    package init(seed: UInt64, faults: ClusterFaults = .all, rules: Rules = .all, isTraced: Bool = false) {
        self.seed = seed
        self.faults = faults
        self.rules = rules
        self.isTraced = isTraced
    }

    /// Runs to the end, or to the first broken promise.
    package func run() -> DurableSimulation.Result {
        SimulatedProcess.runAlone { RecoveryRun(self).run() }
    }
}

private final class RecoveryRun {
    /// The times at which the faults begin and end.
    private static let faultTimes = 50_000...170_000
    /// The faults that keep a call from reaching a seed in time.
    private static let untimely: ClusterFaults = [.pause, .starve, .partition, .oneWay]

    private let random: SharedRandom
    private let trace: SimulationTrace
    private let faults: ClusterFaults
    private let directories: [SimulatedDirectory]
    private let seedCount: Int
    private let book = CallChecker()
    private let world: ClusterWorld

    init(_ simulation: RecoverySimulation) {
        let random = SharedRandom(SeededRandom(seed: simulation.seed))
        var setup = random.draw { DurableSetup(&$0) }
        while setup.isOneHost || setup.nodeCount < 3 || !setup.hasFixedVoters {
            setup = random.draw { DurableSetup(&$0) }
        }
        let faults = random.oneIn(3) ? simulation.faults.subtracting(Self.untimely) : simulation.faults
        let start = Int64(random.pick(Self.faultTimes.lowerBound...Self.faultTimes.upperBound - 40_000))
        var scenario = random.draw {
            ClusterScenario.draw(
                &$0, faults: faults, for: setup, nodeCount: setup.nodeCount, founders: setup.nodeCount, start: start)
        }
        scenario.healTime = Int64(Self.faultTimes.upperBound)
        self.random = random
        self.faults = faults
        trace = SimulationTrace(isOn: simulation.isTraced)
        directories = "abcde".prefix(setup.nodeCount).map { SimulatedDirectory("/\($0)", random: random) }
        seedCount = random.oneIn(2) ? 3 : setup.nodeCount
        world = ClusterWorld(scenario, rules: simulation.rules, random: random, trace: trace) { [book, setup] in
            RecoveryWorkload($0, setup.options, book)
        }
        world.disks = ClusterDisks(directories, damagedPaths: [], setup, hasFaults: false, in: world)
        world.seeds = ClusterSeeds(count: seedCount, isTimely: faults.isDisjoint(with: Self.untimely), in: world)
        trace.note(at: 0, "\(setup); \(seedCount) seeds; \(scenario)")
    }

    func run() -> DurableSimulation.Result {
        defer { world.dissolve() }
        world.calmUntil = Int64(Self.faultTimes.lowerBound)
        world.begin()
        if world.run(to: world.calmUntil, until: { world.isAtRest }) {
            for _ in 0..<random.pick(1...5) { drawOutage() }
            world.run(to: world.scenario.healTime)
            keepSomeDown()
            world.heal()
            let end = world.clock.now + ClusterSimulation.recoveryTimeouts * world.scenario.settings.timeout
            if !world.run(to: end, until: { world.isAtRest }) { reportStall() }
        } else {
            reportStall()
        }
        let violation = world.violation
        world.disks?.crashAll()
        trace.note(
            at: world.clock.now, violation.map { "\($0)" } ?? "the group answers, and every replica has all calls")
        return .init(
            violation: violation, eventCount: world.clock.eventCount, answeredCount: book.answeredCount,
            trace: trace.lines)
    }

    private func reportStall() {
        for process in world.alive {
            process.note("at its end \(process.engine.member.condition(of: DurableSetup.group))")
        }
        world.reportStall()
    }

    /// Schedules a fault of several hosts, which strike one after the other or at once.
    private func drawOutage() {
        let nodes = random.draw { $0.shuffled(Array(directories.indices)) }
        let struck = Array(nodes.prefix(random.pick(1...nodes.count)))
        var time = Int64(random.pick(Self.faultTimes))
        let kind = random.pick(0...3)
        let pause = random.draw { $0.pick([1, 500, 8_000]) }
        let length = Int64(random.pick(1_000...60_000))
        guard kind != 0 || !faults.contains(.partition) else {
            // One side may be a single node, so that the others bridge the cut.
            let others = Array(nodes.dropFirst(struck.count).prefix(random.oneIn(3) ? 1 : .max))
            at(time) { $0.happen(.cut(from: struck, to: others, duration: length)) }
            if !random.oneIn(3) { at(time) { $0.happen(.cut(from: others, to: struck, duration: length)) } }
            return
        }
        for node in struck {
            time += Int64(random.pick(0...pause))
            at(time) { [directory = directories[node]] world in
                guard kind != 1 else { return world.happen(.leave(node: node)) }
                world.happen(.crash(node: node, pushes: 0, isKnown: false))
                if !directory.isLocked { directory.failPower() }
            }
            if !random.oneIn(3) { at(time + Int64(random.pick(1...Int(length)))) { $0.happen(.start(node: node)) } }
        }
    }

    private func at(_ time: Int64, _ body: @escaping (ClusterWorld) -> Void) {
        guard time < world.scenario.healTime else { return }
        world.clock.schedule(at: time) { [unowned world] in body(world) }
    }

    /// Chooses a majority of the nodes with a majority of the seeds. The other dead nodes never start again.
    private func keepSomeDown() {
        let seeds = random.draw { $0.shuffled(Array(0..<seedCount)) }.prefix(seedCount / 2 + 1)
        let others = random.draw { $0.shuffled(Array(directories.indices)) }.filter { !seeds.contains($0) }
        let majority = (seeds + others).prefix(directories.count / 2 + 1)
        world.staysDown = Set(directories.indices).subtracting(majority).subtracting(world.alive.map(\.index))
        trace.note(at: world.clock.now, "the nodes \(world.staysDown.sorted()) stay down")
    }
}

/// Programs that keep calling a durable ``Chronicle``. After the faults, a supervisor restarts the nodes that end.
private final class RecoveryWorkload: Workload {
    private unowned let world: ClusterWorld
    private let options: GroupOptions
    private let book: CallChecker
    /// The number of updates that were answered when the faults ended.
    private var answeredBefore = 0

    init(_ world: ClusterWorld, _ options: GroupOptions, _ book: CallChecker) {
        self.world = world
        self.options = options
        self.book = book
    }

    var groups: [GroupID] { [] }

    func begin(in world: ClusterWorld) { supervise() }

    func makeProgram(on engine: ClusterEngine) -> any Program {
        CallProgram(engine, [(DurableSetup.group, .everyone, book)], options: options)
    }

    private func supervise() {
        world.clock.schedule(after: 1_000) { [unowned self] in supervise() }
        if world.isHealed { for node in 0..<world.scenario.nodeCount { world.startIfDown(node) } }
        for program in replicas where program.isAtRest {
            if book.answeredCount == answeredBefore || !world.isHealed && world.random.oneIn(20) {
                program.call(0, count: 1)
            } else if program.localCount < book.latest {
                program.query(0, .local)
            }
        }
    }

    func heal() { answeredBefore = book.answeredCount }

    private var replicas: [CallProgram] {
        world.alive.filter { !$0.engine.isTurning && $0.engine.member.has(DurableSetup.group) }.compactMap {
            $0.engine.program as? CallProgram
        }
    }

    /// True if an update was answered, and each node that may run has a replica that has shown all calls.
    var isAtRest: Bool {
        book.answeredCount > answeredBefore && replicas.count + world.staysDown.count == world.scenario.nodeCount
            && replicas.allSatisfy { $0.localCount >= book.latest }
    }

    var summary: String {
        """
        \(book.answeredCount - answeredBefore) updates were answered since, and the replicas have shown \
        \(replicas.map(\.localCount)) of \(book.latest) calls
        """
    }

    func finish(isAtRest: Bool) {}

    var counts: [String: Int] { book.counts }

    func dissolve() {}
}

extension SimulationCampaign {
    /// Runs of hosts that have to recover by themselves.
    package init(seeds: Range<UInt64>, recoveryWith faults: ClusterFaults, rules: Rules = .all) {
        self.init(seeds: seeds) { seed in
            let result = RecoverySimulation(seed: seed, faults: faults, rules: rules).run()
            return Outcome(
                violation: result.violation, deliveryCount: result.answeredCount, eventCount: result.eventCount)
        }
    }
}
