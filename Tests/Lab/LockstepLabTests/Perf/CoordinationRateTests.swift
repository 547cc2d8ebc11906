import Testing

@testable import LockstepBench

@Suite("The rate of perf coordination")
struct CoordinationRateTests {
    @Test("The handover rate counts the turns of all members, in the time of the slowest")
    func turnsOfAllMembersCountTogether() {
        let answers: [SteppedMembers.Figures] = [
            ["turns": 100, "nanoseconds": 1_000_000_000], ["turns": 300, "nanoseconds": 2_000_000_000],
        ]
        #expect(CoordinationCommand.turnsPerSecond(answers) == 200)
    }
}
