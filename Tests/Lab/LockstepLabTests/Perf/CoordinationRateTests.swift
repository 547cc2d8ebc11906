import LockstepFleet
import Testing

@testable import LockstepBench

@Suite("The rate of perf coordination")
struct CoordinationRateTests {
    @Test("The handover rate counts the turns of all members, in the time of the slowest")
    func turnsOfAllMembersCountTogether() {
        let answers = [
            MessageFields(["turns=100", "nanoseconds=1000000000"]),
            MessageFields(["turns=300", "nanoseconds=2000000000"]),
        ]
        #expect(CoordinationCommand.turnsPerSecond(answers) == 200)
    }
}
