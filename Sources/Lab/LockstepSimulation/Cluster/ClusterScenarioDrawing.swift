import Lockstep
import LockstepCoreTesting
import LockstepProtocol

extension ClusterScenario {
    /// Draws a scenario with some of the faults. The run continues with the generator's remaining state.
    package static func draw(_ random: inout SeededRandom, faults: ClusterFaults) -> ClusterScenario {
        let founderCount = random.pick([1, 2, 3, 3, 3, 4, 5, 5])
        let nodeCount = founderCount + (faults.contains(.join) ? random.pick(0...2) : 0)
        let healTime = Int64(random.pick([20_000, 60_000]))
        var scenario = ClusterScenario(
            nodeCount: nodeCount, founderCount: founderCount,
            groupSizes: random.oneIn(2) ? [.max] : [.max, random.pick(1...3)],
            events: [], delays: drawDelays(nodeCount, faults, &random), isCoherent: random.oneIn(3),
            paces: (0..<nodeCount).map { _ in
                faults.contains(.slow) ? random.pick([5, 5, 50, 300]) : 20
            },
            breakAfter: Int64(random.pick([500, 4_000, 1_000_000])),
            settings: MembershipSettings(
                timeout: 4_000, heartbeatInterval: Int64(random.pick([300, 600])),
                backoff: Int64(random.pick([300, 1_500]))
            ),
            healTime: healTime
        )
        scenario.drawLoad(&random)
        scenario.drawFaults(faults, &random)
        // A group of few members needs running clocks, so that it does not continue after it was left out.
        scenario.clocksStop = random.oneIn(4) && scenario.groupSizes == [.max]
        scenario.drawQueries(faults, &random)
        scenario.drawReaders(&random)
        // Nothing can be cut between nodes that share their memory.
        if scenario.isCoherent { scenario.events.removeAll(where: \.event.isCut) }
        if scenario.isCoherent, faults.isSuperset(of: [.pause, .leave]), random.oneIn(2) {
            scenario.drawReuse(&random)
        }
        // A copy of the generator, so that no other draw depends on these.
        var other = random
        if !other.oneIn(4) { scenario.groupSizes = [.max] }
        if faults.isSuperset(of: [.crash, .pause]), other.oneIn(scenario.isCoherent ? 2 : 4) {
            scenario.drawBadUpdates(&other)
        }
        scenario.mixesBuilds = faults.contains(.restart) && other.oneIn(5)
        scenario.hasArbiter = other.oneIn(2)
        if faults.contains(.complaint), other.oneIn(3) { scenario.drawComplaints(&other) }
        return scenario
    }

    /// Draws one of the clusters that follow each other on the same disks. Its events lie between `start` and ``healTime``.
    static func draw(
        _ random: inout SeededRandom, faults: ClusterFaults, for setup: DurableSetup, nodeCount: Int, founders: Int,
        start: Int64
    ) -> ClusterScenario {
        let nodes = 0...nodeCount - 1
        let length = 40_000
        var scenario = ClusterScenario(
            nodeCount: nodes.count, founderCount: founders, groupSizes: [setup.replicas ?? .max], events: [],
            delays: drawDelays(nodes.count, faults, &random), isCoherent: setup.isOneHost,
            paces: nodes.map { _ in faults.contains(.slow) ? random.pick([5, 5, 50]) : 10 },
            breakAfter: Int64(random.pick([500, 4_000, 1_000_000])),
            settings: MembershipSettings(timeout: 4_000, heartbeatInterval: 600, backoff: 300), healTime: Int64(length))
        scenario.drawLoad(&random)
        scenario.drawFaults(faults, &random)
        scenario.drawQueries(faults, &random)
        // When the cluster ends, updates are at every stage: answered, on some disks, and on none.
        for window in [length, 2_000] {
            for _ in 0..<12 {
                let node = random.pick(nodes)
                for event in [Event.updates(node: node, group: 0, count: 1), .query(node: node, group: 0, .local)] {
                    scenario.events.append(Timed(Int64(length - random.pick(1...window)), event))
                }
            }
        }
        if scenario.isCoherent { scenario.events.removeAll(where: \.event.isCut) }
        // A copy of the generator, so that no other draw depends on the complaints.
        var other = random
        if faults.contains(.complaint), other.oneIn(4) { scenario.drawComplaints(&other) }
        scenario.events = scenario.events.map { Timed(start + $0.time, $0.event) }
        scenario.healTime += start
        return scenario
    }

    /// Draws a member that is stopped while messages are in flight, and resumes after the others have changed their
    /// view twice: by then they reuse the memory that it still reads.
    private mutating func drawReuse(_ random: inout SeededRandom) {
        guard founderCount > 2 else { return }
        let nodes = random.shuffled(Array(0..<founderCount))
        let start = Int64(random.pick(1_000...Int(healTime) / 2))
        func add(_ delay: Int, _ event: Event) { events.append(Timed(min(start + Int64(delay), healTime - 1), event)) }
        for node in nodes { add(random.pick(0...100), .updates(node: node, group: 0, count: random.pick([1, 3, 20]))) }
        add(random.pick(0...200), .pause(node: nodes[0], duration: Int64(random.pick(6_000...20_000))))
        add(random.pick(4_500...7_000), .leave(node: nodes[1]))
        for node in nodes[2...] { add(random.pick(5_000...9_000), .updates(node: node, group: 0, count: 20)) }
    }

    /// Draws updates that end a process, or during which a process is stopped, close in time to other updates.
    private mutating func drawBadUpdates(_ random: inout SeededRandom) {
        usesCanary = true
        for _ in 0..<random.pick(1...2) {
            let node = random.pick(0...founderCount - 1)
            let isPaused = random.oneIn(2)
            let time = add(
                isPaused ? .pauseInUpdate(node: 0, duration: duration(&random)) : .badUpdate(node: node, group: 0),
                &random)
            for _ in 0..<random.pick(0...4) {
                let node = random.pick(0...founderCount - 1)
                let count = random.pick([1, 3])
                events.append(Timed(time + Int64(random.pick(0...100)), .updates(node: node, group: 0, count: count)))
            }
        }
    }

    /// Draws complaints of most nodes about one node, while updates are in flight. Node 0 is the first leader and canary.
    private mutating func drawComplaints(_ random: inout SeededRandom) {
        for _ in 0..<random.pick(1...3) {
            let accused = random.oneIn(2) ? 0 : random.pick(0...nodeCount - 1)
            let start = add(.updates(node: accused, group: 0, count: 3), &random)
            for node in 0..<nodeCount where !random.oneIn(5) {
                let time = min(start + Int64(random.pick(0...300)), healTime - 1)
                events.append(Timed(time, .complain(node: node, of: accused)))
                events.append(Timed(time, .updates(node: node, group: 0, count: 1)))
            }
        }
    }

    private mutating func drawLoad(_ random: inout SeededRandom) {
        for _ in 0..<random.pick(2...16) {
            let group = random.pick(0...groupSizes.count - 1)
            let node = random.pick(0...nodeCount - 1)
            add(.updates(node: node, group: group, count: random.pick([1, 1, 3, 20])), &random)
        }
    }

    /// Draws the nodes that do not vote. At least one founder votes.
    private mutating func drawReaders(_ random: inout SeededRandom) {
        guard random.oneIn(4) else { return }
        let voter = random.pick(0...founderCount - 1)
        readers = Set((0..<nodeCount).filter { $0 != voter && random.oneIn(3) })
    }

    private mutating func drawQueries(_ faults: ClusterFaults, _ random: inout SeededRandom) {
        if faults.isSuperset(of: [.partition, .pause]), random.oneIn(2) { drawStaleReader(&random) }
        for _ in 0..<random.pick([0, 5, 40]) {
            let consistency = random.pick([Consistency.linearizable, .linearizable, .leased])
            // A lease is worth nothing where clocks stop.
            guard consistency != .leased || !clocksStop else { continue }
            let group = random.pick(0...groupSizes.count - 1)
            add(.query(node: random.pick(0...nodeCount - 1), group: group, consistency), &random)
        }
    }

    /// Draws the hazard for leases: a node is stopped and cut off, then queried when the others may have moved on.
    private mutating func drawStaleReader(_ random: inout SeededRandom) {
        let node = random.pick(0...nodeCount - 1)
        let others = (0..<nodeCount).filter { $0 != node }
        let start = Int64(random.pick(0...Int(healTime) / 2))
        let short = Int64(random.pick(600...1_600))
        let long = duration(&random)
        let length = random.pick([short, long])
        events.append(Timed(start, .pause(node: node, duration: length)))
        for (from, to) in [([node], others), (others, [node])] {
            events.append(Timed(start, .cut(from: from, to: to, duration: 2 * length)))
        }
        for _ in 0..<4 {
            for node in [node] + others {
                let time = min(start + Int64(random.pick(0...Int(length))), healTime - 1)
                events.append(Timed(time, .updates(node: node, group: 0, count: 1)))
            }
            guard !clocksStop else { continue }
            let time = min(start + Int64(random.pick(0...Int(length))), healTime - 1)
            events.append(Timed(time, .query(node: node, group: 0, .leased)))
        }
    }

    private mutating func drawFaults(_ faults: ClusterFaults, _ random: inout SeededRandom) {
        for node in founderCount..<nodeCount { add(.start(node: node), &random) }
        // The fewer kinds of faults there are, the more often each kind occurs.
        let kinds = ClusterFaults.named.map(\.fault).filter(faults.subtracting(.complaint).contains)
        for _ in 0..<random.pick([0, 1, 1, 2, 3, 5]) where !kinds.isEmpty {
            drawFault(random.pick(kinds), faults, &random)
        }
    }

    private mutating func drawFault(_ fault: ClusterFaults, _ faults: ClusterFaults, _ random: inout SeededRandom) {
        let node = random.pick(0...nodeCount - 1)
        if faults.contains(.crash), random.oneIn(3) {
            let isCutOff = faults.contains(.partition) && random.oneIn(2)
            let cutOff = isCutOff ? Int64(random.pick(4_000...30_000)) : nil
            // Node 0 leads at first.
            let first = random.oneIn(2) ? 0 : node
            add(.failInChange(node: first, pushes: random.pick(0...20), cutOff: cutOff), &random)
        }
        switch fault {
        case .crash, .restart:
            guard faults.contains(.crash) else { return }
            let time = add(
                .crash(node: node, pushes: random.pick([0, random.pick(0...60)]), isKnown: random.oneIn(2)), &random)
            guard faults.contains(.restart), random.oneIn(2) else { return }
            let delay = random.pick([50, 2_000, 10_000])
            events.append(Timed(min(time + Int64(delay), healTime), .start(node: node)))
        case .pause:
            add(.pause(node: node, duration: duration(&random)), &random)
        case .starve:
            add(.starve(node: node, duration: duration(&random)), &random)
        case .leave:
            add(.leave(node: node), &random)
        case .reset:
            add(.reset(node: node, other: random.pick(0...nodeCount - 1)), &random)
        case .partition, .oneWay:
            let all = random.shuffled(Array(0..<nodeCount))
            let size = random.pick(1...nodeCount)
            let one = Array(all.prefix(size))
            let other = Array(all.dropFirst(size))
            let length = duration(&random)
            let time = add(.cut(from: one, to: other, duration: length), &random)
            if fault == .partition { events.append(Timed(time, .cut(from: other, to: one, duration: length))) }
        default: return
        }
    }

    private func duration(_ random: inout SeededRandom) -> Int64 {
        Int64(random.pick([random.pick(100...3_000), random.pick(3_000...40_000)]))
    }

    @discardableResult
    private mutating func add(_ event: Event, _ random: inout SeededRandom) -> Int64 {
        // Often close to another event, because overlapping faults find the bugs.
        let isNear = !events.isEmpty && random.oneIn(2)
        let base =
            isNear ? random.pick(events).time + Int64(random.pick(0...6_000)) : Int64(random.pick(0...Int(healTime)))
        let time = min(base, healTime - 1)
        events.append(Timed(time, event))
        return time
    }

    private static func drawDelays(
        _ nodeCount: Int, _ faults: ClusterFaults, _ random: inout SeededRandom
    ) -> SimulatedNetwork.Delays {
        var delays = SimulatedNetwork.Delays()
        delays.least = random.pick([1, 20, 100])
        delays.most = delays.least + random.pick([0, 10, 200])
        if faults.contains(.delay) { delays.spikeOneIn = random.pick([0, 30, 300]) }
        if faults.contains(.tear) { delays.tearOneIn = random.pick([0, 2, 10]) }
        if faults.contains(.slow) { delays.slowSenders = Set((0..<nodeCount).filter { _ in random.oneIn(8) }) }
        return delays
    }
}

extension ClusterScenario.Event {
    fileprivate var isCut: Bool {
        switch self {
        case .cut, .reset: true
        case .failInChange(_, _, let cutOff): cutOff != nil
        default: false
        }
    }
}
