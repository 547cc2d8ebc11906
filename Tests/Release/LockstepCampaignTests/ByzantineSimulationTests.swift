import LockstepByzantine
import LockstepSimulation
import Testing

@Suite("Byzantine agreement, simulated")
struct ByzantineSimulationTests {
    @Test("Honest parties never disagree, go on once the network is timely, and convict liars")
    func honestPartiesAgree() {
        var convictions = 0
        for seed: UInt64 in 1...200 {
            let result = ByzantineSimulation(seed: seed).run()
            #expect(result.violation == nil, "lockstep-lab sim --byzantine --replay \(seed)")
            convictions += result.convictionCount
        }
        #expect(convictions > 0)
    }

    @Test("Without a rule, or with two liars of four, some seed fails", arguments: ByzantineBug.allCases)
    func eachRuleIsNeeded(injectedBug: ByzantineBug) {
        #expect(
            firstSeed(upTo: 5000) { ByzantineSimulation(seed: $0, injectedBug: injectedBug).run().violation != nil }
                != nil)
    }
}
