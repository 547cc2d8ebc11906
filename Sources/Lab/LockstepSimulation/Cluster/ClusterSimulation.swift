import Lockstep
import LockstepCoreTesting
import LockstepProtocol

/// A run of a cluster of whole nodes through crashes, pauses, partitions, joins and leaves, decided by a seed alone. It
/// uses the production engine, and compares every answer to a program with the answers to all others.
///
/// At first any fault may occur, and every guarantee must hold. Then the faults end: if a majority of the last view is
/// alive, all live nodes must join one view, and all updates must complete.
package struct ClusterSimulation: Sendable {
    private let seed: UInt64
    private let draw: @Sendable (inout SeededRandom) -> ClusterScenario
    private let rules: Rules
    private let isTraced: Bool
    private let makeWorkload: @Sendable (ClusterWorld) -> any Workload

    /// Creates a run. `rules` may omit some rules, to see that the checkers notice.
    package init(seed: UInt64, faults: ClusterFaults = .all, rules: Rules = .all, isTraced: Bool = false) {
        self.init(seed: seed, rules: rules, isTraced: isTraced) {
            .draw(&$0, faults: faults)
        } workload: {
            CallWorkload($0)
        }
    }

    /// A cluster whose programs send bytes through a raw group.
    package init(rawSeed seed: UInt64, faults: ClusterFaults = .all, rules: Rules = .all, isTraced: Bool = false) {
        self.init(seed: seed, rules: rules, isTraced: isTraced) {
            .draw(&$0, faults: faults)
        } workload: {
            RawWorkload($0)
        }
    }

    /// Creates a run of a hand-written scenario; the seed decides everything else.
    package init(_ scenario: ClusterScenario, seed: UInt64 = 1, rules: Rules = .all, isTraced: Bool = false) {
        self.init(seed: seed, rules: rules, isTraced: isTraced) { _ in
            scenario
        } workload: {
            CallWorkload($0)
        }
    }

    /// Runs a given scenario with raw groups.
    package init(raw scenario: ClusterScenario, seed: UInt64, rules: Rules = .all) {
        self.init(seed: seed, rules: rules, isTraced: false) { _ in
            scenario
        } workload: {
            RawWorkload($0)
        }
    }

    init(
        seed: UInt64, rules: Rules, isTraced: Bool,
        draw: @escaping @Sendable (inout SeededRandom) -> ClusterScenario,
        workload: @escaping @Sendable (ClusterWorld) -> any Workload
    ) {
        self.seed = seed
        self.rules = rules
        self.isTraced = isTraced
        self.draw = draw
        makeWorkload = workload
    }

    /// The result of a run.
    package struct Result: Sendable {
        package let seed: UInt64
        package let scenario: ClusterScenario
        /// The first broken promise, nil if all were kept.
        package let violation: Violation?
        package let eventCount: Int
        /// The number of the last view.
        package let viewCount: Int
        /// True if enough nodes were left to go on.
        package let hadMajority: Bool
        /// The number of operations performed, by name.
        package let counts: [String: Int]
        package let trace: [String]
    }

    /// Runs to the end, or to the first broken promise.
    package func run() -> Result {
        SimulatedProcess.runAlone { runHere() }
    }

    private func runHere() -> Result {
        var random = SeededRandom(seed: seed)
        let scenario = draw(&random)
        let trace = SimulationTrace(isOn: isTraced)
        let world = ClusterWorld(
            scenario, rules: rules, random: SharedRandom(random), trace: trace, workload: makeWorkload)
        defer { world.dissolve() }
        trace.note(at: 0, "\(scenario)")
        let hadMajority = run(world)
        let violation = world.violation
        trace.note(at: world.clock.now, violation.map { "\($0)" } ?? "all nodes are in one view, and done")
        return Result(
            seed: seed, scenario: scenario, violation: violation, eventCount: world.clock.eventCount,
            viewCount: Int(world.history.latest?.number ?? 1), hadMajority: hadMajority,
            counts: world.workload.counts, trace: trace.lines)
    }

    /// The number of timeouts allowed for recovery after the faults have ended.
    static let recoveryTimeouts: Int64 = 60

    private func run(_ world: ClusterWorld) -> Bool {
        let scenario = world.scenario
        world.begin()
        world.run(to: scenario.healTime)
        world.heal()
        // A node that has just died may still be taken into a view, which may then have no majority.
        let settled = scenario.healTime + 2 * scenario.settings.timeout
        world.run(to: settled)
        guard world.violation == nil, world.hasMajority else {
            world.finish(isAtRest: false)
            return false
        }
        if !world.recover(), world.violation == nil {
            // A bad update or a request to leave may have waited for its group, and since have ended a member that the cluster needs.
            if world.lastEnd >= settled, !world.hasMajority {
                world.finish(isAtRest: false)
                return false
            }
            world.reportStall()
        }
        world.finish(isAtRest: true)
        return true
    }
}

extension ClusterWorld {
    /// Starts the founders, and schedules the events of the scenario.
    func begin() {
        found()
        for timed in scenario.events { clock.schedule(at: timed.time) { [unowned self] in happen(timed.event) } }
        scheduleTick()
    }

    private func scheduleTick() {
        clock.schedule(after: Self.tickInterval) { [unowned self] in
            tick()
            scheduleTick()
        }
    }

    /// Runs until `end` or until `isDone` holds. Returns true in the latter case.
    @discardableResult
    func run(to end: Int64, until isDone: () -> Bool = { false }) -> Bool {
        var nextLook = clock.now
        while clock.now < end, violation == nil, clock.runNext() {
            guard clock.now >= nextLook else { continue }
            nextLook = clock.now + Int64(Self.tickInterval)
            if isDone() { return true }
        }
        return false
    }

    /// Runs through the faults and on until all is done. Returns false if the membership has too few nodes left for that.
    func runUntilRest() -> Bool {
        let timeout = scenario.settings.timeout
        run(to: scenario.healTime)
        guard violation == nil else { return false }
        heal()
        run(to: clock.now + 2 * timeout)
        guard hasMajority else { return false }
        if recover() { return true }
        if hasMajority { reportStall() }
        return false
    }

    /// Runs until all is done. Returns false if the workload has made no progress for the time that a recovery may take.
    fileprivate func recover() -> Bool {
        let recoveryTime = ClusterSimulation.recoveryTimeouts * scenario.settings.timeout
        var progress: Int
        repeat {
            progress = workload.progress
            if run(to: clock.now + recoveryTime, until: { isAtRest }) { return true }
        } while workload.progress > progress
        return false
    }

    /// Reports that the cluster has not come to rest.
    func reportStall() {
        report(Violation(.progress, "The faults have ended, and the cluster does not go on: \(summary)."))
    }

    /// True if the cluster can continue: the last view that a member knows and the last decided view each have a live
    /// majority, and a live member that holds the state.
    var hasMajority: Bool {
        let members = alive.filter(\.isMember)
        let known = members.compactMap(\.view).max { $0.number < $1.number }
        return [known, history.latest].allSatisfy { view in
            guard let view else { return false }
            let rest = members.filter { view.rank(of: $0.record) != nil }
            let states = rest.map(\.engine.states)
            let held = states.reduce(into: Set()) { $0.formUnion($1.held) }
            let isStateThere =
                states.contains(where: \.hasCatalogue) && states.allSatisfy { $0.known.isSubset(of: held) }
            // The leader of the change has to vote, and to know of the deaths itself.
            let canGoOn = rest.contains { process in
                view.votes(process.record)
                    && view.isMajority(besides: dead(of: view, knownTo: process)) { member in
                        rest.contains { $0.record == member }
                    }
            }
            return canGoOn && isStateThere
        }
    }

    fileprivate func finish(isAtRest: Bool) {
        guard violation == nil else { return }
        check { try workload.finish(isAtRest: isAtRest) }
    }

    /// True if all live processes are members of one view, and have no work left.
    var isAtRest: Bool {
        let alive = alive
        guard let view = alive.first?.view, view.members.count == alive.count else { return false }
        return alive.allSatisfy { process in
            process.isMember && process.isFormed && process.view == view && process.engine.program.isAtRest
        } && workload.isAtRest
    }

    private var summary: String {
        alive.map { process in
            let view = process.view.map { "view \($0.number) of \($0.names)" } ?? "no view"
            let program = process.engine.program.isAtRest ? "at rest" : "at work"
            return "\(process.name) is \(process.isMember ? "a member" : "no member") in \(view), and \(program)"
        }.joined(separator: ", ") + "; \(workload.summary)"
    }
}

extension SimulationCampaign {
    /// Runs of whole clusters, with faults.
    package init(seeds: Range<UInt64>, faults: ClusterFaults, rules: Rules = .all) {
        self.init(seeds: seeds) { ClusterSimulation(seed: $0, faults: faults, rules: rules).run().outcome }
    }
}

extension SimulationCampaign {
    /// Runs of clusters that send bytes.
    package init(seeds: Range<UInt64>, rawWith faults: ClusterFaults, rules: Rules = .all) {
        self.init(seeds: seeds) { ClusterSimulation(rawSeed: $0, faults: faults, rules: rules).run().outcome }
    }
}

extension ClusterSimulation.Result {
    var outcome: SimulationCampaign.Outcome {
        let answers = counts.values.reduce(0, +)
        return SimulationCampaign.Outcome(violation: violation, deliveryCount: answers, eventCount: eventCount)
    }
}
