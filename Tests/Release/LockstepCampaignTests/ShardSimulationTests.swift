import LockstepShards
import LockstepSimulation
import Testing

@Suite("Simulated shards")
struct ShardSimulationTests {
    @Test("Calls by key are strictly serializable through moves, upgrades, rebalancing and every fault")
    func keepsItsPromises() {
        var counts: [String: Int] = [:]
        for seed in 1...60 as ClosedRange<UInt64> {
            let result = ShardSimulation(seed: seed).run()
            #expect(result.violation == nil, "lockstep-lab sim --shards --replay \(seed)")
            counts.merge(result.counts, uniquingKeysWith: +)
        }
        #expect(counts.count == 13 && counts.values.allSatisfy { $0 >= 20 }, "\(counts)")
    }

    @Test("A rolling upgrade of shards with one replica passes, with the seed that breaks without the rule on forms")
    func singleReplicas() throws {
        let breaking = (1...200 as ClosedRange<UInt64>).first {
            ShardSimulation(seed: $0, faults: [], injectedBug: .newFormEarly).run().violation != nil
        }
        #expect(ShardSimulation(seed: try #require(breaking), faults: []).run().violation == nil)
    }

    @Test(
        "The checkers notice each other rule that is taken out",
        arguments: ShardBug.allCases.filter { $0 != .newFormEarly })
    func notices(injectedBug: ShardBug) {
        // Some bugs show in few runs, and each change of the schedule moves those runs to other seeds.
        #expect(
            (1...200).contains {
                ShardSimulation(seed: $0, faults: [], injectedBug: injectedBug).run().violation != nil
            })
    }
}
