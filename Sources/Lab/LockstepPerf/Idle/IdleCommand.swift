import ArgumentParser
import LockstepConsole
import LockstepProcessCluster

/// Measures the cost of idle nodes.
struct IdleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "idle",
        abstract: "Measure what nodes with nothing to do cost.",
        discussion: """
            Starts member processes on this host, which host groups, exchange one message, and then rest. Their \
            processor time is that of the rest alone.
            """
    )

    @Option(help: "How many member processes to start, 1 to 64.")
    var members = 3

    @Option(help: "How long they rest, in seconds.")
    var seconds = 5.0

    @Option(help: "How many groups each member hosts.")
    var groups = 1

    @OptionGroup var output: ReportOutput

    func validate() throws {
        try ValidationError.check(members, in: 1...64, named: "--members")
        try ValidationError.check(seconds: seconds)
        try ValidationError.check(groups, in: 1...PerfLimits.groupsMax, named: "--groups")
    }

    func run() throws {
        Interruption.watch()
        try output.write(IdleFigures.report(of: measure(), groups: groups, seconds: seconds))
    }

    private func measure() throws -> [IdleFigures] {
        let resting = try SteppedMembers(
            running: IdleMember.name, ["--seconds", "\(seconds)", "--groups", "\(groups)"], count: members,
            timeout: .seconds(seconds) + PerfLimits.join + PerfLimits.answer)
        let progress = ProgressLine()
        defer { progress.clear() }
        progress.show("Resting")
        return try resting.answers(IdleFigures.self)
    }
}
