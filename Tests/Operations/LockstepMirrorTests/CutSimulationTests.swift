import LockstepTesting
import Testing

@testable import LockstepMirror

/// Runs the real ``CutFinder`` behind groups that call each other under wrong clocks, while entries and answers arrive late.
private struct Simulation {
    /// A bug that a test injects, to see that the checks notice.
    enum Bug: CaseIterable { case timeIsNotCarried, baseAfterReading, endOfStaleReplica, groupIsLeftOut }

    private struct Entry {
        let time: Int64
        let cause: (group: Int, index: Int)?
    }

    private struct Group {
        var log: [Entry] = []
        var committed = 0
        var shipped = 0
        var cut = 0
        /// The index of the snapshot that is on its way, and that of the last one that has arrived.
        var loading = Int?.none
        var snapshot = 0

        func time(at index: Int) -> Int64 { index == 0 ? 0 : log[index - 1].time }
    }

    private var random: SeededRandom
    private let injectedBug: Bug?
    private var finder: CutFinder
    private var groups: [Group]
    private var rounds: [(base: [String: UInt64], ends: [String: UInt64])] = []
    private var clock: Int64 = 100
    private(set) var violation: String?

    init(seed: UInt64, injectedBug: Bug? = nil) {
        var random = SeededRandom(seed: seed)
        finder = CutFinder(timesMax: random.pick([4, 1000]))
        groups = Array(repeating: Group(), count: random.pick(2...4))
        self.random = random
        self.injectedBug = injectedBug
        for group in groups.indices { finder.begin("\(group)", at: 0, time: 0, cut: 0, leastCut: 0) }
    }

    mutating func run() {
        for _ in 0..<600 {
            let group = random.pick(0...groups.count - 1)
            switch random.pick(0...60) {
            case 0..<12: append(to: group)
            case 12 where random.oneIn(3): beginAnew(group)
            // A recovery takes back the entries that are not committed, and logs a view.
            case 13:
                groups[group].log.removeLast(groups[group].log.count - groups[group].committed)
                groups[group].log.append(Entry(time: groups[group].time(at: groups[group].committed), cause: nil))
            default: step(group)
            }
        }
        for _ in 0..<3000 where groups.contains(where: { $0.cut < $0.log.count }) {
            step(random.pick(0...groups.count - 1))
        }
        check(groups.allSatisfy { $0.cut == $0.log.count }, "the cut has not reached the ends of quiet logs")
    }

    private mutating func check(_ condition: Bool, _ text: String) { if !condition { violation = violation ?? text } }

    private mutating func append(to group: Int) {
        clock += Int64(random.pick(0...2))
        var time = max(clock + Int64(random.pick(-20...20)), groups[group].time(at: groups[group].log.count))
        let source = random.pick(0...groups.count - 1)
        let cause = groups[source].committed > 0 ? (source, groups[source].committed) : nil
        if let cause, injectedBug != .timeIsNotCarried { time = max(time, groups[source].time(at: cause.1)) }
        groups[group].log.append(Entry(time: time, cause: cause))
    }

    /// Lets the mirror lose its place in a log.
    private mutating func beginAnew(_ group: Int) {
        guard case let index = groups[group].committed, index > groups[group].shipped else { return }
        groups[group].shipped = index
        groups[group].loading = index
        rounds = []
        finder.begin("\(group)", at: UInt64(index), time: groups[group].time(at: index), cut: 0, leastCut: nil)
    }

    private mutating func step(_ group: Int) {
        switch random.pick(0...9) {
        case 0, 1: groups[group].committed = min(groups[group].committed + random.pick(1...2), groups[group].log.count)
        case 2, 3, 4:
            guard groups[group].shipped < groups[group].committed else { break }
            groups[group].shipped += 1
            finder.append(
                [(UInt64(groups[group].shipped), groups[group].time(at: groups[group].shipped))], to: "\(group)")
        case 5: if rounds.count < 2 { rounds.append((finder.received, [:])) }
        case 6:
            guard let index = groups[group].loading.take() else { break }
            groups[group].snapshot = index
            finder.allowCuts(of: "\(group)", from: UInt64(index))
        default: answer(for: group)
        }
        let moved = finder.advance()
        for (name, index) in moved {
            let group = Int(name)!
            check(Int(index) > groups[group].cut, "a cut has moved back")
            check(groups[group].loading == nil && Int(index) >= groups[group].snapshot, "a cut has no snapshot")
            groups[group].cut = Int(index)
        }
        guard !moved.isEmpty else { return }
        for entry in groups.flatMap({ $0.log.prefix($0.cut) }) {
            if let cause = entry.cause { check(cause.index <= groups[cause.group].cut, "an entry lacks its cause") }
        }
    }

    private mutating func answer(for group: Int) {
        guard let place = rounds.firstIndex(where: { $0.ends["\(group)"] == nil }) else { return }
        rounds[place].ends["\(group)"] = UInt64(
            injectedBug == .endOfStaleReplica ? groups[group].shipped : groups[group].log.count)
        guard rounds[place].ends.count >= groups.count - (injectedBug == .groupIsLeftOut ? 1 : 0) else { return }
        let (base, ends) = rounds.remove(at: place)
        finder.add(CutFinder.Probe(base: injectedBug == .baseAfterReading ? finder.received : base, ends: ends))
    }
}

@Suite("The cut of a mirror, simulated")
struct CutSimulationTests {
    @Test("Every cut has the causes of its entries, and reaches the ends of quiet logs")
    func everyCutIsConsistent() {
        for seed: UInt64 in 0..<500 {
            var simulation = Simulation(seed: seed)
            simulation.run()
            #expect(simulation.violation == nil, "seed \(seed)")
        }
    }

    @Test("After a deletion the cut stays until it can pass all that had happened before")
    func deletion() {
        var finder = CutFinder()
        for group in ["kept", "deleted"] { finder.begin(group, at: 1, time: 1, cut: 1, leastCut: 0) }
        finder.remove("deleted")
        for index: UInt64 in 2...4 {
            finder.add(CutFinder.Probe(base: finder.received, ends: ["kept": 4]))
            finder.append([(index, Int64(index))], to: "kept")
            #expect(finder.advance().isEmpty && finder.awaitsDeletion)
        }
        finder.add(CutFinder.Probe(base: finder.received, ends: ["kept": 4]))
        #expect(finder.advance() == ["kept": 4] && !finder.awaitsDeletion)
    }

    @Test("Without one of the rules, some entry lacks its cause", arguments: Simulation.Bug.allCases)
    fileprivate func eachRuleIsNeeded(injectedBug: Simulation.Bug) {
        #expect(
            (0..<2000 as Range<UInt64>).contains { seed in
                var simulation = Simulation(seed: seed, injectedBug: injectedBug)
                simulation.run()
                return simulation.violation == "an entry lacks its cause"
            })
    }
}
