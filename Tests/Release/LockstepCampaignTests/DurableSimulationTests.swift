import LockstepProtocol
import LockstepSimulation
import Testing

@Suite("Durable groups in simulation")
struct DurableSimulationTests {
    @Test("A simulated durable group loses nothing through restarts and all faults", arguments: 0..<4)
    func allPromisesKept(part: UInt64) {
        for seed in 1 + part * 5..<1 + (part + 1) * 5 {
            let violation = DurableSimulation(seed: seed).run().violation
            #expect(violation == nil, "seed \(seed): lockstep-lab sim --durable --replay \(seed)")
        }
    }

    @Test("Simulated replicas that differ become equal again, and lose no call, through restarts and all faults")
    func replicasThatDiffer() {
        for seed: UInt64 in 1...10 {
            let violation = DurableSimulation(seed: seed, drifts: true).run().violation
            #expect(violation == nil, "seed \(seed): lockstep-lab sim --durable --drift --replay \(seed)")
        }
    }

    @Test(
        "The durable simulation finds a violation when a rule is disabled",
        arguments: Rules.durability.names)
    func everyRuleIsNeeded(name: String) throws {
        let rules = try #require(Rules.without(name))
        let seed = try #require(firstSeed { DurableSimulation(seed: $0, rules: rules).run().violation != nil })
        #expect(DurableSimulation(seed: seed).run().violation == nil, "seed \(seed)")
    }

    @Test("A durable simulation's trace is reproducible from its seed", arguments: [1, 42] as [UInt64])
    func tracesRepeat(seed: UInt64) {
        let simulation = DurableSimulation(seed: seed, isTraced: true)
        #expect(simulation.run().trace == simulation.run().trace)
    }

    @Test("The durable simulation covers each fault of a disk, and the repair of a log")
    func runsAreWorthIt() {
        var missing = [
            "loses power", "crashes at an access", "cannot write to", "cannot sync", "disk that hangs", "flipped bit",
            "has the block of", "unreadable block", " is lost", "a log is damaged", "a log has caught up",
            "in its last batch", "keeps its marked entries", "are restored", "2 of 3 directories must serve",
            "frees its history",
        ]
        for seed in 1...200 as ClosedRange<UInt64> where !missing.isEmpty {
            let trace = DurableSimulation(seed: seed, isTraced: true).run().trace
            missing.removeAll { words in trace.contains { $0.contains(words) } }
        }
        #expect(missing == [])
    }
}
