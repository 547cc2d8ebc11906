import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepTesting

/// Measures the Python package beside gloo and redis-py. `measure.py` takes the times.
struct PythonCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "python",
        abstract: "Measure all_reduce and elastic training beside gloo, and a call from Python beside redis-py.",
        discussion: "There are three ranks and three members. The figures are medians of nanoseconds.")

    @Option(help: ArgumentHelp("The interpreter that has the packages lockstep, torch and redis.", valueName: "path"))
    var python = "python3"

    @Option(
        help: ArgumentHelp(
            "The program valkey-server or redis-server. Without it, calls have no peer.", valueName: "path"))
    var peer: String?

    @Option(help: "The seconds of each measurement.")
    var seconds = 2.0

    @OptionGroup var output: ReportOutput

    func validate() throws { try ValidationError.check(seconds: seconds) }

    func run() async throws {
        let server = try peer.map { try Servers.peer($0, isReplicated: false, in: nil) }
        defer { withExtendedLifetime(server) {} }
        let arguments = [ExecutableFolder.runningProgram, "\(seconds)", server?.addresses[0].description ?? ""]
        var report = try await GoalReport.measure(
            with: python, script: PackageResources.measure_py, arguments,
            within: PerfLimits.answer * 10 + .seconds(seconds * 20))
        for (size, bound) in [("8 B", 10.0), ("1 MB", 2), ("64 MB", 2)] {
            let ours = report["all_reduce of \(size), lockstep"]
            let theirs = report["all_reduce of \(size), gloo"]
            report.goals.append(Goal("speed of all_reduce of \(size) / gloo", theirs, to: ours, atLeast: bound))
        }
        let killed = report["from a kill to the end of the step"]
        report.goals.append(Goal("milliseconds from a kill to the end of the step", killed, to: 1_000_000, atMost: 50))
        for kind in ["asyncio", "blocking"] where peer != nil {
            let ours = report["\(kind) call, lockstep"]
            let theirs = report["\(kind) call, redis-py"]
            report.goals.append(Goal("time of the \(kind) call / redis-py", ours, to: theirs, atMost: 1))
        }
        try output.write(report)
    }
}
