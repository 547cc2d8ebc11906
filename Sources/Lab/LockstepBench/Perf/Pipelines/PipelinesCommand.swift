import ArgumentParser
import LockstepConsole

/// Measures pipelines of Python stages beside Ray Serve. `pipelines.py` takes the figures.
struct PipelinesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pipelines",
        abstract: "Measure pipelines of Python stages beside Ray Serve in its optimized mode.",
        discussion: "Times are in nanoseconds.")

    @Option(
        help: ArgumentHelp("The interpreter that has the packages lockstep, aiohttp and ray[serve].", valueName: "path")
    )
    var python = "python3"

    @Option(help: ArgumentHelp("The folder Samples/Retrieval, to measure real models too.", valueName: "path"))
    var sample: String?

    @Option(help: ArgumentHelp("The file for a plot of the sample's latency against its rate.", valueName: "path"))
    var plot: String?

    @Option(help: "The seconds of each measurement. Those of the sample take five times as long.")
    var seconds = 3.0

    @OptionGroup var output: ReportOutput

    func validate() throws { try ValidationError.check(seconds: seconds) }

    func run() async throws {
        var report = try await GoalReport.measure(
            with: python, script: PackageResources.pipelines_py, ["\(seconds)", sample ?? "", plot ?? ""],
            within: .seconds(1800 + seconds * 200))
        for (name, bound) in [("latency with 1 KB", 0.05), ("latency with 1 MB", 0.1), ("bytes at rest", 0.25)] {
            report.goals.append(
                Goal(
                    "\(name) / Ray Serve", report["\(name), lockstep"], to: report["\(name), Ray Serve"], atMost: bound)
            )
        }
        var rates = [
            ("requests a second without batches", "Ray Serve", 20.0), ("requests a second in batches", "Ray Serve", 20),
        ]
        if sample != nil {
            rates += [
                ("retrievals a minute within the target", "Ray Serve", 2), ("retrievals a minute", "one process", 0.9),
            ]
        }
        for (name, peer, bound) in rates {
            report.goals.append(
                Goal("\(name) / \(peer)", report["\(name), lockstep"], to: report["\(name), \(peer)"], atLeast: bound))
        }
        for (name, bound) in [
            ("from the decision until a standby worker runs", 20.0), ("from a kill to the answer", 2000),
        ] {
            let longest = report["\(name), longest"]
            report.goals.append(Goal("milliseconds \(name)", longest, to: 1_000_000, atMost: bound))
        }
        try output.write(report)
    }
}
