import LockstepProtocol
import Testing

@testable import LockstepEngine

@Suite("The budget of a disk")
struct DiskBudgetTests {
    /// Returns the budget of a disk of 1,600 MiB with a state of 320 MiB. Its margin is 120 MiB.
    private func budget(freeMiB: Int, unfinishedMiB: Int = 0) -> DiskBudget {
        DiskBudget(
            total: 1600 << 20, free: freeMiB << 20, history: 320 << 20, reserve: 320 << 20,
            unfinished: unfinishedMiB << 20)
    }

    @Test(
        "Growth ends while a whole snapshot still fits",
        arguments: [(720, DiskPressure.normal), (719, .tight), (441, .tight), (440, .short), (24, .full)])
    func pressure(freeMiB: Int, expected: DiskPressure) {
        #expect(budget(freeMiB: freeMiB).pressure(after: .normal, hasTriedToFree: false) == expected)
    }

    @Test("A snapshot in progress uses the reserve, and stops no growth")
    func unfinishedSnapshot() {
        #expect(budget(freeMiB: 150, unfinishedMiB: 300).pressure(after: .tight, hasTriedToFree: true) == .tight)
    }

    @Test("A few free segments do not end the refusals")
    func hysteresis() {
        #expect(budget(freeMiB: 460).pressure(after: .full, hasTriedToFree: true) == .full)
        #expect(budget(freeMiB: 500).pressure(after: .full, hasTriedToFree: true) == .tight)
    }

    @Test("A demoted node returns when the state has shrunk, or when the other disks are as full as its own")
    func probation() {
        let demoted = budget(freeMiB: 430)
        #expect(demoted.lack(toReceive: 320 << 20, mustStayRoomy: true) > 0)
        #expect(demoted.lack(toReceive: 200 << 20, mustStayRoomy: true) <= 0)
        #expect(demoted.lack(toReceive: 320 << 20, mustStayRoomy: false) <= 0)
        #expect(demoted.lack(toReceive: 400 << 20, mustStayRoomy: false) > 0)
    }
}
