import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepProcessCluster

/// Measures `allReduce`, and the time until it goes on after a death.
struct CollectivesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "collectives",
        abstract: "Measure allReduce, and the time from a kill to the next result.",
        discussion: "Each participant fills an input of floats, sums it in place with the others, and reads the result."
    )

    /// The bytes of an input, and the number of reductions in a round.
    private static let cases = [(8, 20_000), (1_000_000, 500), (64_000_000, 8)]

    @Option(help: "The number of participants, each a member on this host.")
    var members = 3

    @Flag(help: "Make a twentieth of the reductions, and one kill in place of five.")
    var quick = false

    @OptionGroup var output: ReportOutput

    func validate() throws { try ValidationError.check(members, in: 2...16, named: "--members") }

    func run() throws {
        Interruption.watch()
        var report = GoalReport()
        for (size, fullCount) in Self.cases {
            let count = quick ? fullCount / 20 + 1 : fullCount
            let time = try measure(size: size, count: count)
            report.add("allReduce of \(size) bytes, ns", time)
        }
        let pauses = try (0..<(quick ? 1 : 5)).map { _ in try measureKill() }
        report.add("from a kill to the result for 1 MB, median ns", pauses.median)
        report.add("from a kill to the result for 1 MB, most ns", pauses.reduce(0, max))
        report.goals.append(Goal("milliseconds from a kill to the result", pauses.median, to: 1_000_000, atMost: 20))
        try output.write(report)
    }

    private func start() throws -> SteppedMembers {
        let team = try SteppedMembers(BulkMember.name, [:], count: members, in: nil, timeout: PerfLimits.answer)
        try team.startAll()
        return team
    }

    /// Returns the time of one reduction: the median of three rounds, after one that fills the pools.
    private func measure(size: Int, count: Int) throws -> UInt64 {
        let team = try start()
        return try (0..<4).map { _ in
            let round = try team.perform(BulkStep(.reduce, size: size, amount: count))
            return (round["end"].reduce(0, max) - round["start"].reduce(.max, min)) / UInt64(count)
        }.dropFirst().map(\.self).median
    }

    /// Returns the time from a kill until the last survivor has a result without the victim.
    private func measureKill() throws -> UInt64 {
        let team = try start()
        try team.perform(BulkStep(.reduceUntilLoss, size: 1_000_000))
        usleep(.random(in: 100_000...110_000))
        let start = UInt64(now())
        team.killLast()
        return try (0..<members - 1).map { try team.figures(of: $0) }["end"].reduce(0, max) - start
    }
}
