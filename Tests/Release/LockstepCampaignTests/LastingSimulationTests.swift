import LockstepProtocol
import LockstepSimulation
import Testing

@Suite("Faults that last, in simulation")
struct LastingSimulationTests {
    /// The tests of the rules below run further scenarios.
    static let scenarios = [
        LastingScenario(.allDisksSlow),
        LastingScenario(.slowDisk, .killsInQuarantine, rank: 1),
        LastingScenario(.lossyLink),
        LastingScenario(.deadChannel, rank: 2, isDurable: false),
        LastingScenario(.blackHole, isDurable: false),
        LastingScenario(.throttled, rank: 1),
        LastingScenario(.throttled, isDurable: false),
    ]

    @Test("Healthy members stay and serve during a lasting fault, and the faulty node returns", arguments: scenarios)
    func promisesAreKept(scenario: LastingScenario) {
        #expect(LastingSimulation(scenario, seed: 1).run().violation == nil)
    }

    /// A scenario that needs each rule, and the promise that is broken without the rule.
    private static let needs: [String: (LastingScenario, Violation.Property)] = [
        "arbiter": (LastingScenario(.cutLinks, nodes: 5, isDurable: false), .exclusion),
        "demotion": (LastingScenario(.slowDisk), .speed),
        "guard": (LastingScenario(.slowDisk, .killsBefore, nodes: 5, needing: 4), .majority),
        "quarantine": (LastingScenario(.slowDisk, .endsInQuarantine, rank: 1), .quarantine),
        "probation": (LastingScenario(.slowDisk, rank: 2), .probation),
        "pardon": (LastingScenario(.slowDisk, .killsInQuarantine, nodes: 5, needing: 4, rank: 3), .progress),
    ]

    @Test(
        "The simulation finds a violation when a rule for slow members is disabled", arguments: Rules.slowMembers.names)
    func everyRuleIsNeeded(name: String) throws {
        let rules = try #require(Rules.without(name))
        let (scenario, property) = try #require(Self.needs[name])
        let found = firstSeed(upTo: 8) {
            LastingSimulation(scenario, seed: $0, rules: rules).run().violation?.property == property
        }
        let seed = try #require(found)
        #expect(LastingSimulation(scenario, seed: seed).run().violation == nil, "seed \(seed)")
    }
}
