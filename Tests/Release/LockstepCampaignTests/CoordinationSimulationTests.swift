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

    /// Each bug, and the guarantee that it breaks.
    static let properties: [CoordinationBug: Violation.Property] = [
        .twoHolders: .holders, .sameToken: .tokens, .newNumber: .progress, .partOfAll: .generations, .kept: .progress,
        .untold: .holders, .noGrace: .holders, .earlyFinish: .items, .missedNews: .progress,
        .silentMinority: .following,
    ]

    @Test("The coordination simulation detects each injected bug", arguments: CoordinationBug.allCases)
    func everyBugIsFound(injectedBug: CoordinationBug) throws {
        let property = try #require(Self.properties[injectedBug])
        // Only a holder that is cut off shows the bug `untold`.
        let faults: ClusterFaults = injectedBug == .untold ? .partition : .all
        let found = firstSeed { seed in
            var random = SeededRandom(seed: seed)
            let isSuited =
                injectedBug != .untold || ClusterScenario.drawForCoordination(&random, faults: faults).isolatesAMember
            return isSuited
                && CoordinationSimulation(seed: seed, faults: faults, injectedBug: injectedBug).run().violation?
                    .property == property
        }
        let seed = try #require(found)
        #expect(CoordinationSimulation(seed: seed, faults: faults).run().violation == nil, "seed \(seed)")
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
