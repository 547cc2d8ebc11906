import LockstepSimulation
import Testing

/// The first seed of each simulation. `Tests/Release/LockstepCampaignTests` runs many seeds and disables each rule, which takes an
/// optimized build. A failing seed replays with `lockstep-lab sim --replay SEED` and the simulation's option.
@Suite("The first seed of each simulation")
struct FirstSeedTests {
    @Test("The simulated multicast keeps its guarantees")
    func multicast() { #expect(Simulation(seed: 1).run().violation == nil) }

    @Test("A simulated cluster keeps its guarantees under all faults")
    func cluster() { #expect(ClusterSimulation(seed: 1).run().violation == nil) }

    @Test("A simulated cluster delivers raw messages intact and in one order")
    func rawGroups() { #expect(ClusterSimulation(rawSeed: 1).run().violation == nil) }

    @Test("A simulated durable group loses nothing through restarts and all faults", arguments: [false, true])
    func durableGroup(drifts: Bool) { #expect(DurableSimulation(seed: 1, drifts: drifts).run().violation == nil) }

    @Test("A majority of simulated hosts recovers without an operator")
    func recovery() { #expect(RecoverySimulation(seed: 1).run().violation == nil) }

    @Test("Faults that aim at the holder of a lock make no second holder and no second cluster")
    func quorum() { #expect(QuorumSimulation(seed: 1).run().violation == nil) }

    @Test("Healthy members serve while one member has a lossy link")
    func lastingFault() { #expect(LastingSimulation(LastingScenario(.lossyLink), seed: 1).run().violation == nil) }

    @Test("Simulated coordination keeps its guarantees under all faults")
    func coordination() { #expect(CoordinationSimulation(seed: 1).run().violation == nil) }

    @Test("Simulated calls by key are strictly serializable")
    func shards() { #expect(ShardSimulation(seed: 1).run().violation == nil) }

    @Test("All participants of a simulated collective get the right result")
    func collectives() { #expect(ClusterSimulation(collectiveSeed: 1).run().violation == nil) }

    @Test("Honest parties of a simulated Byzantine agreement never disagree")
    func byzantine() { #expect(ByzantineSimulation(seed: 1).run().violation == nil) }
}
