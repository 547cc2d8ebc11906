import LockstepProtocol
import Testing

@testable import LockstepEngine

@Suite("The budget of a disk")
struct DiskBudgetTests {
    /// Returns the budget of a disk of 1,600 MiB with a state of 320 MiB. Its margin is 220 MiB.
    private func budget(freeMiB: Int, unfinishedMiB: Int = 0) -> DiskBudget {
        DiskBudget(
            total: 1600 << 20, free: freeMiB << 20, history: 320 << 20, reserve: 320 << 20,
            unfinished: unfinishedMiB << 20)
    }

    @Test(
        "Growth ends while a whole snapshot still fits",
        arguments: [(800, DiskPressure.normal), (799, .tight), (541, .tight), (540, .short), (11, .exhausted)])
    func pressure(freeMiB: Int, expected: DiskPressure) {
        #expect(budget(freeMiB: freeMiB).pressure(hasTriedToFree: false) == expected)
    }

    @Test("A snapshot in progress uses the reserve, and stops no growth")
    func unfinishedSnapshot() {
        #expect(budget(freeMiB: 250, unfinishedMiB: 300).pressure(hasTriedToFree: true) == .tight)
    }

    @Test("A few free segments do not end the refusals")
    func hysteresis() {
        var budget = budget(freeMiB: 560)
        budget.wasShort = true
        #expect(budget.pressure(hasTriedToFree: true) == .full)
        #expect(budget.use.used > budget.use.limit)
    }

    @Test("A demoted node returns when the state has shrunk, or when the other disks are as full as its own")
    func probation() {
        func mayReturn(stateMiB: Int, needsHeadroom: Bool) -> Bool {
            budget(freeMiB: 530).lack(
                for: SpaceNeed(transferBytes: stateMiB << 20, stateBytes: needsHeadroom ? stateMiB << 20 : nil)) <= 0
        }
        #expect(!mayReturn(stateMiB: 320, needsHeadroom: true))
        #expect(mayReturn(stateMiB: 200, needsHeadroom: true))
        #expect(mayReturn(stateMiB: 320, needsHeadroom: false))
        #expect(!mayReturn(stateMiB: 450, needsHeadroom: false))
    }
}
