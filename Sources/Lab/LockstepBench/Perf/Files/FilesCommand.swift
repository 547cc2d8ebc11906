import ArgumentParser
import LockstepConsole
import LockstepTesting

/// Measures a mount beside MooseFS. `files.py` takes the figures.
struct FilesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "files",
        abstract: "Measure a mount of the store beside MooseFS, each with three copies on this host.",
        discussion: """
            The figures are medians of nanoseconds. The command 'lockstep' must be built. MooseFS's master, chunk server and client \
            must be installed. The measurement needs root, because it runs in a network namespace.
            """)

    @Option(help: "The seconds of each measurement.")
    var seconds = 3.0

    @OptionGroup var output: ReportOutput

    func validate() throws { try ValidationError.check(seconds: seconds) }

    func run() async throws {
        var report = try await GoalReport.measure(
            with: "python3", script: PackageResources.files_py,
            [try ExecutableFolder.path(of: "lockstep"), "\(seconds)"],
            within: PerfLimits.answer * 5 + .seconds(seconds * 20))
        for (name, bound) in [
            ("stat without caches", 1), ("stat with caches", 1), ("create and close", 0.5),
            ("write 4 KiB and fsync", 0.5), ("write 64 MiB and fsync", 1 / 3.0),
        ] {
            let ours = report["\(name), lockstep"]
            let theirs = report["\(name), MooseFS"]
            report.goals.append(Goal("time to \(name) / MooseFS", ours, to: theirs, atMost: bound))
        }
        try output.write(report)
    }
}
