import LockstepProtocol
import LockstepSimulation
import Testing

@Suite("The founding, the membership and coordination in one simulation")
struct QuorumSimulationTests {
    @Test("Faults that aim at the holder of a lock make no second holder and no second cluster", arguments: 0..<4)
    func oneHolder(part: UInt64) {
        for seed in 1 + part * 10..<1 + (part + 1) * 10 {
            let violation = QuorumSimulation(seed: seed).run().violation
            #expect(violation == nil, "seed \(seed): lockstep-lab sim --quorum --replay \(seed)")
        }
    }

    @Test(
        "The simulation finds a violation when a rule is disabled",
        arguments: ["voters", "confirm", "record", "survivor", "wait-out"])
    func everyRuleIsNeeded(name: String) throws {
        let rules = try #require(Rules.without(name))
        let seed = try #require(firstSeed { QuorumSimulation(seed: $0, rules: rules).run().violation != nil })
        #expect(QuorumSimulation(seed: seed).run().violation == nil, "seed \(seed)")
    }

    @Test("The simulation's trace is reproducible from its seed")
    func tracesRepeat() {
        let simulation = QuorumSimulation(seed: 1, isTraced: true)
        #expect(simulation.run().trace == simulation.run().trace)
    }
}
