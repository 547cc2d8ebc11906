import ArgumentParser
import Glibc
import LockstepBench
import LockstepFleet

@main
enum Program {
    static func main() async {
        do {
            var command = try LockstepCommand.parseAsRoot()
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch let exit as ProgramExit {
            Glibc.exit(exit.code)
        } catch {
            LockstepCommand.exit(withError: error)
        }
    }
}

/// The command line of Lockstep.
struct LockstepCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lockstep",
        abstract: "Replicated distributed actors: try them, test them, check this host.",
        discussion: """
            Lockstep keeps a copy of a distributed actor on every member of a group, and runs every update \
            on all copies in one order.

            Begin with 'scripts/demo': it starts three processes that share one actor, and shows them work.
            """,
        version: "0.1.0",
        subcommands: commands
    )

    private static let commands: [any ParsableCommand.Type] = [
        PerfCommand.self, SimCommand.self, SoakCommand.self, StatusCommand.self, MembersCommand.self,
        DrainCommand.self, RemoveCommand.self, GroupCommand.self,
        LogCommand.self, DoctorCommand.self, CertificateCommand.self, FleetWorkerCommand.self, FleetClientCommand.self,
        JournalProcessCommand.self,
    ]
}
