import Lockstep
import LockstepCoordination
import LockstepCoreTesting
import LockstepFabric
import LockstepProtocol

/// A run of the founding, the membership and coordination together, decided by a seed alone.
///
/// Members and clients compete for one lock and increment one counter, on disk or in memory. The faults aim at the holder of the
/// lock, and move while they last. No fault excuses two holders or two clusters, and no operator helps when the faults have ended.
package struct QuorumSimulation: Sendable {
    fileprivate let seed: UInt64
    fileprivate let rules: Rules
    fileprivate let isTraced: Bool

    package init(seed: UInt64, rules: Rules = .all, isTraced: Bool = false) {
        self.seed = seed
        self.rules = rules
        self.isTraced = isTraced
    }

    /// Runs to the end, or to the first broken promise.
    package func run() -> DurableSimulation.Result {
        SimulatedProcess.runAlone { QuorumRun(self).run() }
    }
}

private final class QuorumRun {
    /// The failure timeout, in which the run measures all its times.
    private static let timeout: Int64 = 4_000
    /// The time in which the cluster must begin, and must serve again after the faults.
    private static let recoveryTimeouts: Int64 = 200

    private enum Fault: CaseIterable {
        case movingPartition, linkBetweenOthers, lostMajority, restartBesideHolder, changeOfVoters, crossfire
    }

    private let world: ClusterWorld
    private let seeds: ClusterSeeds
    private let workload: CoordinationWorkload
    private let ledger: CounterLedger

    private var now: Int64 { world.clock.now }
    private var random: SharedRandom { world.random }
    private var nodes: [Int] { Array(0..<world.scenario.nodeCount) }

    init(_ simulation: QuorumSimulation) {
        let random = SharedRandom(SeededRandom(seed: simulation.seed))
        let (nodeCount, seedCount) = random.draw { $0.pick([(3, 3), (5, 5), (5, 5), (5, 3)]) }
        let world = ClusterWorld(
            Self.cluster(of: nodeCount, random), rules: simulation.rules, random: random,
            trace: SimulationTrace(isOn: simulation.isTraced)
        ) { CoordinationWorkload($0, injectedBug: nil) }
        guard let workload = world.workload as? CoordinationWorkload else {
            preconditionFailure("a world must have the workload that it was given")
        }
        if random.oneIn(2) {
            let directories = (0..<nodeCount).map { SimulatedDirectory("/\($0)", random: random) }
            world.disks = ClusterDisks(
                directories, damagedPaths: [], DurableSetup(hostCount: nodeCount), hasFaults: false, in: world)
        }
        seeds = ClusterSeeds(count: seedCount, isTimely: false, in: world)
        world.seeds = seeds
        self.world = world
        self.workload = workload
        ledger = CounterLedger(world)
        seeds.noteFounding = { [unowned ledger] in ledger.noteFounding(of: $0, $1) }
        note("\(seedCount) voters, coordination \(world.disks == nil ? "in memory" : "on disk"); \(world.scenario)")
    }

    private static func cluster(of count: Int, _ random: SharedRandom) -> ClusterScenario {
        var delays = SimulatedNetwork.Delays()
        delays.least = 10
        delays.most = random.draw { $0.pick([30, 200]) }
        var cluster = ClusterScenario(
            nodeCount: count, founderCount: count, groupSizes: [.max], events: [], delays: delays, isCoherent: false,
            paces: Array(repeating: 10, count: count), breakAfter: random.draw { $0.pick([4_000, 1_000_000]) },
            settings: MembershipSettings(timeout: timeout, heartbeatInterval: 600, backoff: 300),
            healTime: 100 * timeout)
        cluster.isolatesAMember = true
        cluster.diskLatencies = [20, 50]
        cluster.lateMessageDelay = 200
        return cluster
    }

    func run() -> DurableSimulation.Result {
        defer { world.dissolve() }
        world.check { try runCourse() }
        let violation = world.violation
        world.disks?.crashAll()
        note(violation.map { "\($0)" } ?? "all nodes are in one view, and the lock is free")
        return DurableSimulation.Result(
            violation: violation, eventCount: world.clock.eventCount,
            answeredCount: ledger.answeredCount + workload.holds.count, trace: world.trace.lines)
    }

    private func note(_ text: String) { world.trace.note(at: now, text) }

    // MARK: - The course

    private func runCourse() throws {
        world.begin()
        ledger.begin()
        try expect("a user has the lock") { workload.holds.count > 0 && ledger.answeredCount > 0 && isWhole }
        var isFirst = true
        while now < world.scenario.healTime - 40 * Self.timeout {
            var fault = random.draw { $0.pick(Fault.allCases) }
            // Without disks, a restarted node knows only its seeds, which the operator has to keep up to date.
            if fault == .changeOfVoters, world.disks == nil { fault = .restartBesideHolder }
            note("the next fault: \(fault)")
            try inject(fault, intoCalmCluster: exchange(&isFirst, with: false))
            try pass(timeouts: 0...8)
        }
        world.run(to: world.scenario.healTime)
        world.heal()
        let answeredBefore = ledger.answeredCount
        try expect("the cluster serves again") {
            for node in nodes { world.startIfDown(node) }
            return ledger.answeredCount > answeredBefore && world.isAtRest
        }
        try workload.finish(isAtRest: true)
    }

    private var isWhole: Bool {
        world.alive.count { $0.isFormed && $0.view?.members.count == nodes.count } == nodes.count
    }

    /// The node that holds the lock; nil if the lock is free, or a client holds it.
    private var holder: Int? {
        let holders = workload.holds.holders.map(\.name)
        return world.alive.first { holders.contains($0.name) }?.index
    }

    /// The node that holds the lock, or else the node that leads views and gathers a first view.
    private var target: Int { holder ?? world.alive.first?.index ?? 0 }

    private func others(than node: Int) -> [Int] { random.draw { $0.shuffled(nodes.filter { $0 != node }) } }

    private func inject(_ fault: Fault, intoCalmCluster isCalm: Bool) throws {
        if fault == .restartBesideHolder { passUntilNextHold() }
        let target = target
        let others = others(than: target)
        let minority = nodes.count / 2
        switch fault {
        case .movingPartition:
            try partition(Array(others.prefix(minority)), timeouts: 2...8)
            try partition([target] + others.suffix(minority - 1), timeouts: 10...25)
        case .linkBetweenOthers:
            let bystander = world.alive.first { $0.index == target }
            try cut([others[0]], [others[1]], timeouts: 4...8) {
                guard isCalm, let bystander, (bystander.engine.program as? CoordinationProgram)?.party?.isLost == true
                else { return }
                throw Violation(.holders, "\(bystander.name) has lost its holds, although it hears all members.")
            }
        case .lostMajority:
            for node in others.prefix(minority + 1) {
                world.happen(random.oneIn(3) ? .leave(node: node) : .crash(node: node, pushes: 0, isKnown: false))
                if random.oneIn(2) { try pass(timeouts: 2...4) }
            }
            try pass(timeouts: 1...4)
            for node in others { world.startIfDown(node) }
            try pass(timeouts: 5...20)
        case .restartBesideHolder:
            for client in workload.clients { client.happen(.isCut(15 * Self.timeout), until: world.scenario.healTime) }
            restart(holder == nil ? nodes : others)
            // Nodes without a history wait for all nodes, so only a client can still hold the lock when they have founded a cluster.
            try partition(holder == nil ? [] : [target], timeouts: 5...20)
        case .changeOfVoters:
            try changeVoters()
        case .crossfire:
            for _ in 0..<random.pick(2...5) {
                let shuffled = random.draw { $0.shuffled(nodes) }
                if random.oneIn(3) { restart([shuffled[2]]) }
                if random.oneIn(3) { world.happen(.pause(node: self.target, duration: draw(timeouts: 1...6))) }
                try cut([self.target, shuffled[0]], Array(shuffled[1...].prefix(random.pick(1...3))), timeouts: 1...5)
            }
        }
    }

    /// Asks for up to two changes of the voters while the disks are slow, and then restarts a minority of the nodes behind a partition.
    private func changeVoters() throws {
        seeds.recordingTime = Int(draw(timeouts: 1...20))
        defer { seeds.recordingTime = 300 }
        for node in nodes.suffix(2) {
            let voter = SimulatedMember.voter(of: .init(node))
            for process in world.alive where process.isMember {
                guard let view = process.view, let voters = view.voters?.latest.voters else { continue }
                let rest = voters.filter { $0.address != voter.address }
                process.tell(.votersWanted(rest.count < voters.count ? rest : rest + [voter], view: view.number))
            }
            try pass(timeouts: 1...2)
        }
        let minority = Array(nodes.prefix(nodes.count / 2))
        restart(minority)
        try partition(minority, timeouts: 8...15)
    }

    private func restart(_ some: [Int]) {
        for node in some { world.happen(.crash(node: node, pushes: 0, isKnown: false)) }
        world.clock.schedule(after: random.pick(100...4_000)) { [unowned world] in
            for node in some { world.happen(.start(node: node)) }
        }
    }

    private func partition(_ side: [Int], timeouts: ClosedRange<Int>) throws {
        try cut(side, nodes.filter { !side.contains($0) }, timeouts: timeouts)
    }

    /// Cuts the links between two sets of nodes, and runs until they are back.
    private func cut(_ some: [Int], _ others: [Int], timeouts: ClosedRange<Int>, check: () throws -> Void = {}) throws {
        let duration = draw(timeouts: timeouts)
        world.happen(.cut(from: some, to: others, duration: duration))
        world.happen(.cut(from: others, to: some, duration: duration))
        try pass(duration, check: check)
    }

    // MARK: - Time

    private func draw(timeouts: ClosedRange<Int>) -> Int64 {
        Int64(random.pick(timeouts.lowerBound * Int(Self.timeout)...timeouts.upperBound * Int(Self.timeout)))
    }

    /// Runs until a hold has just begun, which is that of a client if there are any.
    private func passUntilNextHold() {
        var count = workload.holds.count
        world.run(to: now + 15 * Self.timeout) {
            exchange(&count, with: workload.holds.count) < workload.holds.count
                && (workload.clients.isEmpty || holder == nil)
        }
    }

    private func pass(timeouts: ClosedRange<Int>) throws { try pass(draw(timeouts: timeouts)) }

    private func pass(_ time: Int64, check: () throws -> Void = {}) throws {
        world.run(to: now + time) {
            world.check(check)
            return false
        }
        if let violation = world.violation { throw violation }
    }

    private func expect(_ goal: String, _ isReached: () -> Bool) throws {
        guard !world.run(to: now + Self.recoveryTimeouts * Self.timeout, until: isReached) else { return }
        note("it takes too long until \(goal)")
        world.reportStall()
        if let violation = world.violation { throw violation }
    }
}

extension SimulationCampaign {
    /// Runs of the founding, the membership and coordination together.
    package init(quorumSeeds seeds: Range<UInt64>, rules: Rules = .all) {
        self.init(seeds: seeds) { seed in
            let result = QuorumSimulation(seed: seed, rules: rules).run()
            return Outcome(
                violation: result.violation, deliveryCount: result.answeredCount, eventCount: result.eventCount)
        }
    }
}
