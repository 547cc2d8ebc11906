import LockstepConsole
import LockstepTestSupport
import Testing

@testable import LockstepLab
@testable import LockstepProcessCluster

/// A cluster without processes, which is spent after two rounds of one kill each.
private final class ScriptedCluster: SoakCluster {
    private let report: SoakReport
    private let lost: UInt64
    private let failure: (any Error)?
    private var rounds = 0

    /// - Parameters:
    ///   - lost: The updates that the replica lacks in the end, beside the 70 that it has.
    ///   - failure: The error of the first round.
    init(_ report: SoakReport, lost: UInt64 = 0, failure: (any Error)? = nil) {
        self.report = report
        self.lost = lost
        self.failure = failure
    }

    var isSpent: Bool { rounds == 2 }

    func start() {}

    func playRound() throws {
        rounds += 1
        report[.kills] += 1
        report.tell("kill \(report[.kills])")
        if let failure { throw failure }
    }

    func check() {
        let replica = RunVerdict.Replica(name: "m0", sequences: [1: 70])
        report.add(RunVerdict([replica], acknowledged: [(1, 70 + lost)]))
    }

    func finish() { report[.falseSuspicions] += 1 }
}

@Suite("The driver and the report of a soak")
struct SoakTests {
    private let report = SoakReport(
        members: 5, counting: WaveCluster.counts, seed: 9, options: ["--members", "5", "--tcp"])

    @Test("A soak gives each cluster the next seed, stops at its limit, and sums the counts")
    func addsUpClusters() throws {
        var seeds: [UInt64] = []
        try Soak(limit: .count(.kills, 3), report: report).run { seed in
            seeds.append(seed)
            return ScriptedCluster(report)
        }
        #expect(seeds == [9, 10])
        let expected = """
            "members":5,"seed":9,"clusters":2,"kills":3,"stops":0,"leaves":0,"joins":0,"cuts":0,"falseSuspicions":2,\
            "acknowledged":140,"lost":0,"duplicated":0,"wrong":0,"checked":0,"violation":null,"failedSeed":null,"story":[]
            """
        #expect(try report.json.line().hasMembers(expected))
        let lines = report.text.split(separator: "\n")
        #expect(lines[0].hasPrefix("Two clusters of 5 members, for "))
        #expect(lines[1].split(separator: " ") == ["kills", "3"])
        #expect(lines.contains("This host is too busy for the time in which a member has to answer."))
        #expect(lines.last == "Every answered update is on every replica exactly once.")
    }

    @Test("A soak whose time is over still plays and checks one round")
    func playsOneRound() throws {
        try Soak(limit: .seconds(0), report: report).run { _ in ScriptedCluster(report) }
        #expect(report[.kills] == 1)
        #expect(report[.acknowledged] == 70)
    }

    @Test("A lost update ends the soak, whose report gives the seed, the events and the command to repeat it")
    func failedReportGivesSeedAndCommand() throws {
        try Soak(limit: .count(.kills, 100), report: report).run { ScriptedCluster(report, lost: $0 == 10 ? 2 : 0) }
        #expect(
            try report.json.line().hasMembers(#""clusters":2,"lost":2,"failedSeed":10,"story":["kill 3","kill 4"]"#))
        let lines = Array(report.text.split(separator: "\n").suffix(3))
        #expect(lines[0] == "kill 4")
        #expect(lines[1].hasPrefix("The cluster with the seed 10 went wrong. 72 updates were acknowledged: 2 of them"))
        #expect(lines[2] == "The same faults again: lockstep-lab soak --members 5 --tcp --seed 10")
    }

    @Test("An error in a round is a violation, and the cluster still adds its figures")
    func errorIsViolation() throws {
        try Soak(limit: .count(.kills, 100), report: report).run { _ in
            ScriptedCluster(report, failure: ProgramFailure("The cluster is stuck."))
        }
        #expect(report.violation == "The cluster is stuck.")
        #expect(report[.falseSuspicions] == 1)
    }

    @Test("An interruption ends a soak without a violation")
    func interruptionIsNoViolation() {
        #expect(throws: ProgramExit.self) {
            try Soak(limit: .count(.kills, 100), report: report).run { _ in
                ScriptedCluster(report, failure: ProgramExit(signal: 2))
            }
        }
        #expect(report.violation == nil)
    }
}
