import LockstepSimulation
import Testing

@Suite("Simulated collectives and bulk transfers")
struct CollectiveSimulationTests {
    @Test("All participants get the right result of the same contributors, through every fault")
    func keepsItsPromises() {
        var counts: [String: Int] = [:]
        for seed in 1...40 as ClosedRange<UInt64> {
            let result = ClusterSimulation(collectiveSeed: seed).run()
            #expect(result.violation == nil, "lockstep-lab sim --collectives --replay \(seed)")
            counts.merge(result.counts, uniquingKeysWith: +)
        }
        #expect(counts.count == 9 && counts.values.allSatisfy { $0 >= 10 }, "\(counts)")
    }

    @Test("The checkers notice each rule that is taken out", arguments: CollectiveBug.allCases)
    func notices(injectedBug: CollectiveBug) {
        #expect(
            (1...200).contains {
                ClusterSimulation(collectiveSeed: $0, injectedBug: injectedBug).run().violation != nil
            })
    }
}
