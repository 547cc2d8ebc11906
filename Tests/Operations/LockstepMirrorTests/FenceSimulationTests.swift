import Lockstep
import Testing

@testable import LockstepMirror

@Suite("The fence of a mirror, simulated")
struct FenceSimulationTests {
    @Test("No node with a fence serves after a forced promotion")
    func noSplitBrain() throws {
        var promoted = 0
        for seed in 0..<300 as Range<UInt64> {
            let outcome = try FenceSimulation.run(seed: seed)
            #expect(outcome != .splitBrain, "seed \(seed)")
            if outcome == .promoted { promoted += 1 }
        }
        #expect(promoted > 200, "A run whose promotion is refused proves nothing.")
    }

    @Test("Without one of the rules, both regions serve", arguments: FenceSimulation.Bug.allCases)
    func eachRuleIsNeeded(injectedBug: FenceSimulation.Bug) throws {
        let seed = try (0..<3000 as Range<UInt64>).first {
            try FenceSimulation.run(seed: $0, injectedBug: injectedBug) == .splitBrain
        }
        let failing = try #require(seed)
        #expect(try FenceSimulation.run(seed: failing) != .splitBrain)
    }

    @Test("A witness repeats its answer to one promotion, and refuses a copy, a replaced mirror and an outdated mirror")
    func secondPromotion() {
        var witness = WitnessState(.init(), at: 0)
        func allows(promotions: Int, mirror: UInt64, attempt: UInt64) -> Bool {
            if case .revoked = witness.answer(
                .revoke(promotions: promotions, mirror: mirror, attempt: attempt, isTrial: false), at: 0)
            {
                true
            } else {
                false
            }
        }
        _ = witness.answer(.lease(0, promotions: 0, replaced: [7]), at: 0)
        let outcomes = [(0, 7, 1), (0, 8, 2), (0, 8, 2), (0, 8, 3), (1, 9, 4), (0, 8, 2)].map {
            allows(promotions: $0, mirror: $1, attempt: $2)
        }
        #expect(outcomes == [false, true, true, false, true, false])
    }
}
