import LockstepShards
import LockstepSimulation
import Testing

@Suite("Simulated shards")
struct ShardSimulationTests {
    @Test("Calls by key are strictly serializable through moves, upgrades, rebalancing and every fault")
    func keepsItsPromises() {
        var counts: [String: Int] = [:]
        for seed in 1...40 as ClosedRange<UInt64> {
            let result = ShardSimulation(seed: seed).run()
            #expect(result.violation == nil, "lockstep-lab sim --shards --replay \(seed)")
            counts.merge(result.counts, uniquingKeysWith: +)
        }
        #expect(counts.count == 11 && counts.values.allSatisfy { $0 >= 20 }, "\(counts)")
    }

    @Test("The checkers notice each rule that is taken out", arguments: ShardBug.allCases)
    func notices(injectedBug: ShardBug) {
        #expect(
            (1...200).contains {
                ShardSimulation(seed: $0, faults: [], injectedBug: injectedBug).run().violation != nil
            })
    }
}
