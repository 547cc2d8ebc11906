import LockstepConsole
import Testing

@testable import LockstepBench
@testable import LockstepCommand
@testable import LockstepDemo
@testable import LockstepFleet

@Suite("The report of perf coordination")
struct CoordinationReportTests {
    private func figures(rank: UInt64, turns: UInt64 = 0, killed: UInt64 = 0, elected: UInt64 = 0)
        -> CoordinationFigures
    {
        let times = Percentiles(count: 4, p50: 10_000, p99: 20_000, p999: 30_000, max: 40_000)
        return CoordinationFigures(
            rank: rank, turn: times, wholeTurn: times, crowded: times, turns: turns, nanoseconds: 2_000_000_000,
            killed: killed, elected: elected
        )
    }

    @Test("Coordination figures survive a round trip through their text line")
    func figuresAreOneLine() {
        let message = PerfMessage.coordination(figures(rank: 2, turns: 5, killed: 7, elected: 9))
        #expect(PerfMessage(message.line) == message)
        #expect(PerfMessage(message.line.replacing("elected=9", with: "")) == nil)
    }

    @Test("The handover rate counts the turns of all members")
    func turnsOfAllMembersCountTogether() throws {
        let trials = [0, 1].map { _ in [figures(rank: 0, turns: 100), figures(rank: 1, turns: 300)] }
        let report = CoordinationReport(.handover, trials)
        #expect(report.turnsPerSecond == 200)
        let members = #""primitive":"handover","caller":"poller","figures":{"handoversPerSecond":200.0}"#
        #expect(try report.json.line().hasMembers(members))
        #expect(CoordinationReport(.handover, [[]]).turnsPerSecond == 0)
    }

    @Test("Failover time runs from the kill to the first new leader")
    func failoverEndsAtFirstNewLeader() {
        let trials = [
            [figures(rank: 0, killed: 1000), figures(rank: 1, elected: 9000), figures(rank: 2, elected: 5000)],
            [figures(rank: 0, killed: 1000), figures(rank: 1), figures(rank: 2)],
        ]
        #expect(CoordinationReport(.election, trials).failovers == [4000])
    }

    @Test("Every coordination primitive has a table and a JSON report", arguments: Primitive.allCases)
    func everyPrimitiveHasATable(primitive: Primitive) throws {
        let report = CoordinationReport(
            primitive, [[figures(rank: 0, turns: 10, killed: 1), figures(rank: 1, elected: 3)]])
        #expect(report.text.split(separator: "\n").count >= 3)
        #expect(try report.json.line().hasMembers(#""primitive":"\#(primitive.rawValue)""#))
    }
}
