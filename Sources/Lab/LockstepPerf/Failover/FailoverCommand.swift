import ArgumentParser
import LockstepConsole
import LockstepProcessCluster

/// Measures how long updates pause when a member fails, leaves or joins.
struct FailoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "failover",
        abstract: "Measure for how long updates pause when a member dies, stops, leaves or joins.",
        discussion: """
            Starts member processes on this host, each with tasks that make updates one after the other. In each trial \
            something happens to one member or more; the pause is the longest time for which any of the others got no result. \
            Before the next the cluster is brought back to its size. A tenth of a second in which nothing happens is \
            watched before each trial: what the machine itself takes.

            At the end the replicas are compared, and with what the callers know, those that were killed too. The exit \
            code is 0 if every acknowledged update is on every replica exactly once.
            """
    )

    @Option(
        help: """
            What happens: kill -9 of a member, of the leader, or of all-but-one at once; stop, until the others have gone \
            on without it; leave; join; or freeze: all are stopped for a second, and no member may be left out.
            """
    )
    var kind = FailoverKind.kill

    @Option(help: "How often it happens, 1 to 100000.")
    var trials = 10

    @Option(help: "How many members there are before each trial, 3 to 16.")
    var members = 3

    @Option(help: "How large the replicated state is, in bytes, up to 16 GiB.")
    var state = 0

    @OptionGroup var output: ReportOutput

    func validate() throws {
        try ValidationError.check(trials, in: 1...100_000, named: "--trials")
        try ValidationError.check(members, in: 3...16, named: "--members")
        try ValidationError.check(state, in: 0...16 << 30, named: "--state")
    }

    func run() throws {
        Interruption.watch()
        let figures = try measure()
        try output.write(figures.report)
        if !figures.verdict.isGood { throw ProgramExit.failure }
    }

    private func measure() throws -> FailoverFigures {
        let cluster = try ProcessCluster(ProcessCluster.Setup(members: members, stateBytes: state))
        let progress = ProgressLine()
        defer { progress.clear() }
        progress.show("The members find each other")
        try cluster.settle()
        var pauses: [UInt64] = []
        var quiet: [UInt64] = []
        for number in 1...trials {
            progress.show("Trial \(number) of \(trials)")
            quiet.append(try cluster.longestPause(within: .milliseconds(100)))
            pauses.append(try kind.tryOnce(with: cluster, number: number))
            // Restoring a large state takes time, and is unnecessary after the last trial.
            if number < trials { try kind.restore(cluster, to: members, number: number) }
        }
        progress.show("Comparing the replicas")
        return FailoverFigures(
            kind: kind, members: members, stateBytes: state, pauses: pauses, quiet: quiet,
            verdict: try cluster.conclude()
        )
    }
}
