import LockstepConsole
import LockstepProcessCluster
import Testing

@Suite("The goals of a measurement")
struct GoalTests {
    @Test(
        "A goal with a zero or missing figure is not met, and fails its command",
        arguments: [(0, 5), (5, 0), (0, 0), (nil, 5), (5, nil)] as [(UInt64?, UInt64?)])
    func missingFigure(measured: UInt64?, reference: UInt64?) {
        for goal in [Goal("a", measured, to: reference, atMost: 9), Goal("a", measured, to: reference, atLeast: 0)] {
            var report = GoalReport()
            report.goals = [goal]
            #expect(!goal.isMet)
            #expect(throws: ProgramFailure.self) { try report.checkGoalsHaveFigures() }
        }
    }

    @Test("A missed goal that has its figures does not fail its command")
    func missedGoal() throws {
        var report = GoalReport()
        report.goals = [Goal("a", 6, to: 2, atMost: 2), Goal("b", 6, to: 2, atLeast: 2)]
        #expect(report.goals.map(\.isMet) == [false, true])
        try report.checkGoalsHaveFigures()
    }
}
