import ArgumentParser
import LockstepConsole

@main
enum Program {
    static func main() async { await LabCommand.runAndExit() }
}

/// The command for the developers of Lockstep.
struct LabCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lockstep-lab",
        abstract: "Test Lockstep under faults.",
        discussion: """
            'sim' runs the protocols in a deterministic simulator, and 'soak' kills, stops and restarts real processes. \
            To operate a cluster, use the command 'lockstep'. To measure, use 'lockstep-perf'.
            """,
        subcommands: [
            SimCommand.self, SoakCommand.self, ReductionsCommand.self, WorkerCommand.self,
            ClientCommand.self, GalleryMember.self, ContenderCommand.self,
        ]
    )
}
