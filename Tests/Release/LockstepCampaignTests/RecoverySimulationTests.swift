import LockstepProtocol
import LockstepSimulation
import Testing

@Suite("Recovery without an operator in simulation")
struct RecoverySimulationTests {
    @Test("Any majority of simulated hosts comes back by itself with every answered update", arguments: 0..<4)
    func anyMajorityComesBack(part: UInt64) {
        for seed in 1 + part * 5..<1 + (part + 1) * 5 {
            let violation = RecoverySimulation(seed: seed).run().violation
            #expect(violation == nil, "seed \(seed): lockstep-lab sim --recovery --replay \(seed)")
        }
    }

    @Test(
        "The recovery simulation finds a violation when a rule is disabled", arguments: ["listen", "give-way"])
    func everyRuleIsNeeded(name: String) throws {
        let rules = try #require(Rules.without(name))
        let seed = try #require(
            firstSeed { RecoverySimulation(seed: $0, rules: rules).run().violation != nil }
        )
        #expect(RecoverySimulation(seed: seed).run().violation == nil, "seed \(seed)")
    }

    @Test("A recovery simulation's trace is reproducible from its seed")
    func tracesRepeat() {
        let simulation = RecoverySimulation(seed: 1, isTraced: true)
        #expect(simulation.run().trace == simulation.run().trace)
    }
}
