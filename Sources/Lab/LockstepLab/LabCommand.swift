import ArgumentParser
import LockstepBench
import LockstepConsole

@main
enum Program {
    static func main() async { await LabCommand.runAndExit() }
}

/// The command for the developers of Lockstep.
struct LabCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lockstep-lab",
        abstract: "Measure Lockstep, and test it under faults.",
        discussion: """
            'perf' measures, 'sim' runs the protocols in a deterministic simulator, and 'soak' kills, stops and restarts \
            real processes. To operate a cluster, use the command 'lockstep'.
            """,
        subcommands: [
            PerfCommand.self, SimCommand.self, SoakCommand.self, ReductionsCommand.self, FleetWorkerCommand.self,
            FleetClientCommand.self,
        ]
    )
}
