import LockstepSimulation
import LockstepTesting
import Testing

@Suite("Coordination in simulation")
struct CoordinationSimulationTests {
    @Test("Simulated coordination keeps its guarantees under all faults", arguments: 0..<4)
    func allPromisesKept(part: UInt64) {
        for seed in 1 + part * 10..<1 + (part + 1) * 10 {
            let violation = CoordinationSimulation(seed: seed).run().violation
            #expect(violation == nil, "seed \(seed): lockstep-lab sim --coordination --replay \(seed)")
        }
    }

    /// Each flaw, a seed that shows it, and the guarantee that it breaks.
    static let flaws: [(flaw: CoordinationFlaw, seed: UInt64, property: Violation.Property)] = [
        (.twoHolders, 1, .holders), (.sameToken, 1, .tokens), (.newNumber, 3, .progress),
        (.partOfAll, 1, .generations), (.kept, 4, .progress), (.untold, 104, .holders),
        (.noGrace, 9, .holders), (.earlyFinish, 1, .items), (.missedNews, 12, .progress),
        (.silentMinority, 19, .following),
    ]

    @Test("The coordination simulation detects each injected flaw", arguments: flaws)
    func everyFlawIsFound(flaw: CoordinationFlaw, seed: UInt64, property: Violation.Property) {
        #expect(CoordinationSimulation(seed: seed, flaw: flaw).run().violation?.property == property)
        #expect(CoordinationSimulation(seed: seed).run().violation == nil)
    }

    @Test("Every coordination flaw has a seed that exposes it")
    func everyFlawHasItsSeed() {
        #expect(Set(Self.flaws.map(\.flaw)) == Set(CoordinationFlaw.allCases))
    }

    /// 36: the membership of a node went on while its poller was stopped, and the simulation read the poller's state.
    @Test("The coordination simulation passes the seeds that once failed", arguments: [36] as [UInt64])
    func formerFailures(seed: UInt64) {
        #expect(CoordinationSimulation(seed: seed).run().violation == nil)
    }

    @Test("A coordination simulation's trace is reproducible from its seed", arguments: [1, 14] as [UInt64])
    func tracesRepeat(seed: UInt64) {
        let first = CoordinationSimulation(seed: seed, isTraced: true).run()
        #expect(first.trace == CoordinationSimulation(seed: seed, isTraced: true).run().trace)
    }

    @Test("The coordination simulation covers holds, losses, barriers, queues, values and clients")
    func runsAreWorthIt() {
        let results = (1...60 as ClosedRange<UInt64>).map { CoordinationSimulation(seed: $0).run() }
        #expect(results.count(where: \.hadMajority) > 30)
        #expect(results.contains { $0.viewCount > 5 })
        let counts = results.reduce(into: [String: Int]()) { $0.merge($1.counts, uniquingKeysWith: +) }
        for (name, least) in [
            ("holds", 200), ("losses", 2), ("meetings", 10), ("items", 15), ("values", 50), ("news", 50),
            ("connections", 10),
        ] {
            #expect(counts[name] ?? 0 > least, "\(name)")
        }
    }
}
