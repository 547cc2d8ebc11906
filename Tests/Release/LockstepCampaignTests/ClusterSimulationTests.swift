import LockstepProtocol
import LockstepSimulation
import LockstepTesting
import Testing

/// Whole nodes with the engine that ships, and callers whose answers are all compared with each other.
@Suite("Clusters in simulation")
struct ClusterSimulationTests {
    @Test("Simulated clusters keep their guarantees under all faults", arguments: 0..<4)
    func allPromisesKept(part: UInt64) {
        for seed in 1 + part * 10..<1 + (part + 1) * 10 {
            let violation = ClusterSimulation(seed: seed).run().violation
            #expect(violation == nil, "seed \(seed): lockstep-lab sim --faults all --replay \(seed)")
        }
    }

    @Test(
        "Simulated clusters keep their guarantees under each single fault", arguments: ClusterFaults.named.map(\.name))
    func singleFaults(name: String) throws {
        let fault = try #require(ClusterFaults.named.first { $0.name == name }).fault
        for seed in 1...3 as ClosedRange<UInt64> {
            let violation = ClusterSimulation(seed: seed, faults: fault).run().violation
            #expect(violation == nil, "seed \(seed): lockstep-lab sim --faults \(name) --replay \(seed)")
        }
    }

    /// The rules that `DeadMembersTests` and `AnnouncementTests` disable, in scenarios that are written by hand.
    static let scriptedRules = [
        "adopt", "dead-promise", "dead-value", "half-written", "ahead", "holder", "clear", "echo",
    ]

    static let simulatedRules = Rules.membership.names.filter { !scriptedRules.contains($0) }

    /// Returns the kind of simulation in which the lack of a rule shows soonest.
    private func simulation(testing rule: String, seed: UInt64, rules: Rules) -> ClusterSimulation {
        switch rule {
        case "promise", "same-ballot":
            // The arbiter makes rival leaders rare, and the ballots must be safe without it.
            ClusterSimulation(.rivalLeaders(seed: seed), seed: seed, rules: rules.subtracting(.arbiter))
        case "grant": ClusterSimulation(.staleLease(seed: seed), seed: seed, rules: rules)
        case "place": ClusterSimulation(.reusedMemory(seed: seed), seed: seed, rules: rules)
        case "votes": ClusterSimulation(.readersInAMinority, seed: seed, rules: rules)
        case "hearing": ClusterSimulation(seed: seed, faults: .oneWay, rules: rules)
        case "channel": ClusterSimulation(seed: seed, faults: .reset, rules: rules)
        case "state": ClusterSimulation(seed: seed, faults: [.pause, .join], rules: rules)
        default: ClusterSimulation(seed: seed, rules: rules)
        }
    }

    @Test("The cluster simulation finds a violation when a rule is disabled", arguments: simulatedRules)
    func everyRuleIsNeeded(name: String) throws {
        let rules = try #require(Rules.without(name))
        let seed = try #require(
            firstSeed(upTo: 3_000) { simulation(testing: name, seed: $0, rules: rules).run().violation != nil })
        #expect(simulation(testing: name, seed: seed, rules: .all).run().violation == nil, "seed \(seed)")
    }

    /// 199: a silent member was left out that alone had the state. 399: a group had just begun, with one replica that was left out
    /// before the others knew. 634: a query that was asked again in the next view ended later than its deadline. 1524 and 2407: a
    /// member left with the only state, which a newcomer was about to ask for. 5376: a group was given up whose state a newcomer had
    /// just received. 397: a view waited for a silent holder whose state a wedged member had got since.
    @Test(
        "The cluster simulation passes the seeds that once failed",
        arguments: [199, 397, 399, 634, 1524, 2407, 5376] as [UInt64])
    func formerFailures(seed: UInt64) {
        #expect(ClusterSimulation(seed: seed).run().violation == nil)
    }

    @Test("Simulated clusters deliver raw messages intact and in one order", arguments: 0..<2)
    func rawGroups(part: UInt64) {
        for seed in 1 + part * 20..<1 + (part + 1) * 20 {
            let violation = ClusterSimulation(rawSeed: seed).run().violation
            #expect(violation == nil, "seed \(seed): lockstep-lab sim --raw --replay \(seed)")
        }
    }

    @Test("Overwritten raw messages are delivered when the 'place' rule is disabled")
    func overwrittenMessages() throws {
        let rules = try #require(Rules.without("place"))
        func violation(_ seed: UInt64, _ rules: Rules) -> Violation? {
            ClusterSimulation(raw: .reusedMemory(seed: seed), seed: seed, rules: rules).run().violation
        }
        let seed = try #require(firstSeed { violation($0, rules)?.property == .integrity })
        #expect(violation(seed, .all) == nil, "seed \(seed)")
    }

    @Test("A cluster without faults stays in its first view")
    func noFaults() {
        for seed in 1...5 as ClosedRange<UInt64> {
            let result = ClusterSimulation(seed: seed, faults: []).run()
            #expect(result.violation == nil)
            #expect(result.viewCount == 1)
        }
    }

    @Test("A cluster simulation's trace is reproducible from its seed", arguments: [1, 42] as [UInt64])
    func tracesRepeat(seed: UInt64) {
        let first = ClusterSimulation(seed: seed, isTraced: true).run()
        #expect(first.trace == ClusterSimulation(seed: seed, isTraced: true).run().trace)
    }

    @Test("The cluster simulation covers view changes, answered calls and unknown outcomes")
    func runsAreWorthIt() {
        let results = (1...20 as ClosedRange<UInt64>).map { ClusterSimulation(seed: $0).run() }
        #expect(results.count(where: \.hadMajority) > 12)
        #expect(results.contains { $0.viewCount > 5 })
        let counts = results.reduce(into: [String: Int]()) { $0.merge($1.counts, uniquingKeysWith: +) }
        #expect(counts["answered"] ?? 0 > 500)
        #expect(counts["unknown"] ?? 0 > 10)
    }
}
