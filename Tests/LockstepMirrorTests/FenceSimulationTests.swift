import Lockstep
import LockstepTesting
import Testing

@testable import LockstepMirror

/// Runs the real ``WitnessState`` between a node and a promotion, while messages are late or lost and the witness restarts.
private struct Simulation {
    enum Flaw: CaseIterable { case leaseFromReceipt, noWait, revocationInMemory, grantsForgotten }

    private var random: SeededRandom
    private let flaw: Flaw?
    private var witness = WitnessState(.init(), at: 0)
    private var (time, leaseEnd): (Int64, Int64) = (0, 0)
    private var (requests, answers) = ([WitnessRequest](), [WitnessAnswer]())
    private var promotedAt = Int64.max

    init(seed: UInt64, flaw: Flaw? = nil) { (random, self.flaw) = (SeededRandom(seed: seed), flaw) }

    /// Returns true if the node has had a lease after the promotion.
    mutating func findsSplitBrain() -> Bool {
        for _ in 0..<300 where !(time >= promotedAt && time < leaseEnd) {
            switch random.pick(0...20) {
            case 0..<4: requests.append(.lease(time, promotions: 0, replaced: []))
            case 4 where random.oneIn(4): requests.append(.revoke(promotions: 0, mirror: 1, attempt: 1, isTrial: false))
            case 5..<10 where !requests.isEmpty:
                let answer = witness.answer(requests.remove(at: random.pick(0...requests.count - 1)), at: time)
                if !random.oneIn(5) { answers.append(answer) }
            case 10..<14 where !answers.isEmpty: receive(answers.remove(at: random.pick(0...answers.count - 1)))
            case 14:
                witness = WitnessState(
                    flaw == .revocationInMemory ? .init() : witness.record,
                    at: flaw == .grantsForgotten ? time - Pace.grantTerm : time)
            default: time += Int64(random.pick(0...1_000_000_000))
            }
        }
        return time >= promotedAt && time < leaseEnd
    }

    private mutating func receive(_ answer: WitnessAnswer) {
        switch answer {
        // The node's clock is a tenth slower than that of the witness.
        case .grant(let askedAt):
            leaseEnd = max(leaseEnd, (flaw == .leaseFromReceipt ? time : askedAt) + Pace.leaseTerm / 10 * 11)
        case .revoked(let wait): promotedAt = min(promotedAt, time + (flaw == .noWait ? 0 : wait))
        case .superseded, .refusal: break
        }
    }
}

@Suite("The fence of a mirror, simulated")
struct FenceSimulationTests {
    private func findsSplitBrain(with flaw: Simulation.Flaw?) -> Bool {
        (0..<2000 as Range<UInt64>).contains { seed in
            var simulation = Simulation(seed: seed, flaw: flaw)
            return simulation.findsSplitBrain()
        }
    }

    @Test("No lease of a witness outlasts a promotion")
    func noSplitBrain() { #expect(!findsSplitBrain(with: nil)) }

    @Test("Without one of the rules, both regions serve", arguments: Simulation.Flaw.allCases)
    fileprivate func eachRuleIsNeeded(flaw: Simulation.Flaw) { #expect(findsSplitBrain(with: flaw)) }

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
