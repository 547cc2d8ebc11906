import Lockstep
import LockstepCoreTesting
import LockstepProtocol
import LockstepShards

/// A run of a sharded actor through every fault, while it is resized and its replicas are balanced, decided by a seed alone.
///
/// Half of the runs are durable, and go through a crash of all nodes. Half of the runs migrate the entries to a second release.
package struct ShardSimulation: Sendable {
    private let seed: UInt64
    private let faults: ClusterFaults
    private let injectedBug: ShardBug?
    private let isTraced: Bool

    /// - Parameter injectedBug: A rule to take out, to see that the checkers notice.
    package init(seed: UInt64, faults: ClusterFaults = .all, injectedBug: ShardBug? = nil, isTraced: Bool = false) {
        self.seed = seed
        self.faults = faults
        self.injectedBug = injectedBug
        self.isTraced = isTraced
    }

    /// Runs to the end, or to the first broken promise.
    package func run() -> ClusterSimulation.Result {
        var random = SeededRandom(seed: seed)
        let setup = ShardSetup(&random, hasFaults: !faults.isEmpty, injectedBug: injectedBug)
        guard let durable = setup.durable else {
            return ClusterSimulation(seed: seed, rules: .all, isTraced: isTraced) { random in
                var scenario = ClusterScenario.drawForCoordination(&random, faults: faults)
                scenario.groupSizes = [setup.replicas]
                if setup.upgrade == .rolling { scenario.restartFoundersInTurn() }
                return scenario
            } workload: {
                ShardWorkload($0, setup, ShardChecker())
            }.run()
        }
        return SimulatedProcess.runAlone { [random] in run(setup, durable, SharedRandom(random)) }
    }

    /// Runs one cluster until all nodes crash, and a second one on the same disks until all is done.
    private func run(_ setup: ShardSetup, _ durable: DurableSetup, _ random: SharedRandom) -> ClusterSimulation.Result {
        let trace = SimulationTrace(isOn: isTraced)
        let book = ShardChecker()
        let directories = "abcde".prefix(durable.nodeCount).map { SimulatedDirectory("/\($0)", random: random) }
        var time: Int64 = 0
        var incarnation: UInt64 = 1
        var events: Int = 0
        while true {
            var scenario = random.draw {
                ClusterScenario.draw(
                    &$0, faults: faults, for: durable, nodeCount: durable.nodeCount, founders: durable.nodeCount,
                    start: time)
            }
            scenario.firstIncarnation = incarnation
            if setup.upgrade == .rolling, time == 0 { scenario.restartFoundersInTurn() }
            let world = ClusterWorld(scenario, rules: .all, random: random, trace: trace) {
                ShardWorkload($0, setup, book)
            }
            defer { world.dissolve() }
            world.disks = ClusterDisks(
                directories, damagedPaths: [], durable, hasFaults: faults.contains(.crash), in: world)
            trace.note(at: time, "a new cluster: \(scenario); \(durable)")
            world.clock.schedule(at: time) { world.begin() }
            if time == 0 { world.run(to: scenario.healTime) }
            // A cluster that has lost its majority needs another restart.
            let isDone = time > 0 && world.runUntilRest()
            if isDone { world.check(book.finish) }
            for process in world.alive {
                for group in ShardWorkload.allGroups {
                    process.note("at its end, \(group) \(process.engine.member.condition(of: group))")
                }
            }
            world.disks?.crashAll()
            events += world.clock.eventCount
            if isDone || world.violation != nil {
                return ClusterSimulation.Result(
                    seed: seed, scenario: scenario, violation: world.violation, eventCount: events,
                    viewCount: Int(world.history.latest?.number ?? 1), hadMajority: true, counts: book.counts,
                    trace: trace.lines)
            }
            time = world.clock.now + 1_000
            incarnation = incarnation + UInt64(world.processes.count)
            for directory in directories { directory.failPower() }
        }
    }
}

/// The choices of a simulation of shards that stay the same through all restarts.
struct ShardSetup: Sendable {
    /// The way in which the nodes come to run ``SecondRelease``.
    enum Upgrade {
        /// Each process that starts after the founders runs the second release.
        case rolling
        /// All nodes run the second release after they have crashed together.
        case atRestart
    }

    let upgrade: Upgrade?
    let firstCount: Int
    let replicas: Int
    /// Nil for shards in memory.
    let durable: DurableSetup?
    /// True if all callers update and read the same keys during resizes. Only then do held slots often move.
    let isContended: Bool
    private(set) var tuning = ShardTuning()

    init(_ random: inout SeededRandom, hasFaults: Bool, injectedBug: ShardBug?) {
        firstCount = random.pick(1...ShardWorkload.shardsMax)
        durable = random.oneIn(2) ? DurableSetup(&random) : nil
        let usualReplicas = min(random.pick([2, 2, 3]), durable?.nodeCount ?? .max)
        // The oldest replica sends a shard's messages, so with several replicas a new release seldom sends to an old release.
        // A run without faults and bugs has the same setup, which shows that only the bug breaks it.
        let mixesReleases = injectedBug == .newFormEarly || injectedBug == nil && !hasFaults
        replicas = mixesReleases ? 1 : usualReplicas
        let way: Upgrade = durable != nil && random.oneIn(2) ? .atRestart : .rolling
        let upgrades = random.oneIn(2)
        switch injectedBug {
        case _ where mixesReleases: upgrade = .rolling
        case nil: upgrade = upgrades ? way : nil
        case .noMigration, .ownParts: upgrade = way
        // An upgrade makes a run several times longer, and the other bugs need none.
        default: upgrade = nil
        }
        isContended = injectedBug.map { $0 == .queueStays || $0 == .loanStays } ?? random.oneIn(8)
        tuning.partEntries = 1
        tuning.partSlots = 16_384
        tuning.injectedBug = injectedBug
        // The obstacles end like any other fault. Otherwise every resize may meet one until the run is over.
        if random.oneIn(3) { tuning.obstacles = (oneIn: 5, until: Timestamp(nanoseconds: ClusterWorld.stamp(80_000))) }
        // Large entries make a run several times longer, and the runs without faults search for injected bugs, which need none.
        if random.oneIn(4), hasFaults {
            tuning.inlineBytes = 256
            tuning.pieceBytes = 24
        }
    }

    var placement: ReplicaPlacement { .replicas(replicas, atLeast: 1) }

    var options: GroupOptions {
        var options = durable?.options ?? GroupOptions()
        options.ringBytes = 4096
        return options
    }
}

extension ClusterScenario {
    /// Lets one founder after the other leave and start again, beside the other events.
    fileprivate mutating func restartFoundersInTurn() {
        let interval: Int64 = 20_000
        for node in 0..<founderCount {
            let time = Int64(node + 1) * interval
            events.append(Timed(time, .leave(node: node)))
            events.append(Timed(time + interval / 2, .start(node: node)))
            healTime = max(healTime, time + interval)
        }
    }
}

extension SimulationCampaign {
    /// Runs of shards, with faults.
    package init(seeds: Range<UInt64>, shardsWith faults: ClusterFaults, injectedBug: ShardBug? = nil) {
        self.init(seeds: seeds) { ShardSimulation(seed: $0, faults: faults, injectedBug: injectedBug).run().outcome }
    }
}
