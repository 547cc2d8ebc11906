import LockstepCoreTesting
import LockstepProtocol

/// The users of the primitives in one simulated cluster, and the events that affect them, drawn from the seed.
struct CoordinationScenario: Sendable {
    /// Something that happens to a client at a time.
    enum Event: Sendable {
        case dies
        /// The client is cut off in both directions.
        case isCut(Int64)
        case pauses(Int64)
    }

    struct Timed: Sendable {
        let time: Int64
        let client: Int
        let event: Event
    }

    /// A kind of task that a user performs.
    enum Activity: CaseIterable, Sendable {
        case lock
        case readWrite
        case semaphore
        case election
        case barrier
        case doubleBarrier
        case latch
        case queue
        case counter
        case register
        case map
        case topic
    }

    /// The time that a silent member keeps its holds, by the simulated clock.
    private(set) var grace: Int64
    let sessionTimeout: Int64
    let clientCount: Int
    let usersPerMember: Int
    let usersPerClient: Int
    /// The activities from which the users of this run choose, one at a time.
    private(set) var activities: [Activity]
    /// The number of primitives of each kind.
    private(set) var keyCount: Int
    /// The number of published changes that a replica keeps.
    let changesKept: Int
    /// The longest pause between two activities; holds last up to twice as long.
    private(set) var longestPause: Int
    /// The number of parties at a barrier, and whether all fail when one of them goes.
    let parties: Int
    let breaks: Bool
    var events: [Timed] = []

    init(_ random: inout SeededRandom, cluster: ClusterScenario) {
        let timeout = cluster.settings.timeout
        grace = Int64(random.pick([2, 3, 5])) * timeout
        // A session timeout is at least a tenth of a second.
        sessionTimeout = Int64(random.pick([10_000, 15_000, 30_000]))
        clientCount = random.pick([0, 1, 2, 3])
        usersPerMember = random.pick([1, 1, 2, 3])
        usersPerClient = random.pick([1, 2])
        let kinds = random.shuffled(Activity.allCases)
        activities = Array(kinds.prefix(random.pick([1, 1, 2, 3, 12])))
        keyCount = random.pick([1, 1, 2])
        changesKept = random.pick([4, 64, 1024])
        longestPause = random.pick([1_000, 4_000, 12_000])
        parties = random.pick([2, 2, 3])
        breaks = random.oneIn(2)
        drawEvents(&random, cluster.healTime)
        // One lock with holds that outlast the grace, so that the member that is cut off often holds it.
        if cluster.isolatesAMember {
            activities = [.lock]
            keyCount = 1
            longestPause = 12_000
            grace = 2 * timeout
        }
    }

    private mutating func drawEvents(_ random: inout SeededRandom, _ end: Int64) {
        guard clientCount > 0 else { return }
        for _ in 0..<random.pick([0, 2, 4, 8]) {
            let duration = Int64(random.pick([random.pick(100...3_000), random.pick(3_000...40_000)]))
            let event = random.pick([Event.dies, .isCut(duration), .isCut(duration), .pauses(duration)])
            events.append(
                Timed(
                    time: Int64(random.pick(0...Int(end) - 1)), client: random.pick(0...clientCount - 1), event: event))
        }
    }
}

extension ClusterScenario {
    /// A cluster for coordination. Its clocks go on while a node is stopped, because holders rely on them.
    package static func drawForCoordination(_ random: inout SeededRandom, faults: ClusterFaults) -> ClusterScenario {
        var scenario = draw(&random, faults: faults)
        scenario.groupSizes = [.max]
        scenario.clocksStop = false
        scenario.events.removeAll { timed in
            if case .updates = timed.event { true } else { false }
        }
        // A copy of the generator, so that no other draw depends on these.
        var other = random
        if faults.contains(.partition), !scenario.isCoherent, scenario.founderCount >= 3, other.oneIn(3) {
            scenario.drawIsolation(&other)
        }
        return scenario
    }

    /// Draws the hazard for holds: a member is cut off from all others for longer than it keeps them.
    private mutating func drawIsolation(_ random: inout SeededRandom) {
        let node = random.pick(0...founderCount - 1)
        let others = (0..<nodeCount).filter { $0 != node }
        let time = Int64(random.pick(10_000...25_000))
        isolatesAMember = true
        healTime = max(healTime, time + 30_000)
        for (from, to) in [([node], others), (others, [node])] {
            events.append(Timed(time, .cut(from: from, to: to, duration: 30_000)))
        }
    }
}
