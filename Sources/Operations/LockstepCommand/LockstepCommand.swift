import ArgumentParser
import CLockstep
import LockstepConsole

@main
enum Program {
    static func main() async {
        lockstep_tune_heap()
        await LockstepCommand.runAndExit()
    }
}

/// The command for users and operators.
struct LockstepCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lockstep",
        abstract: "Run the store, and inspect and operate the Lockstep nodes of this host.",
        discussion: """
            Lockstep keeps a copy of a distributed actor on every member of a group, and runs every update \
            on all copies in one order.

            Run this command on a node's host, as the user that runs the node. 'lockstep status' shows the cluster, and \
            'lockstep doctor' checks the host. Benchmarks and fault tests are in the command 'lockstep-lab'.
            """,
        version: "0.1.0",
        subcommands: [
            StoreCommand.self, MountCommand.self, ServeCommand.self, RunCommand.self, StatusCommand.self,
            MembersCommand.self,
            DrainCommand.self, RemoveCommand.self, AdmitCommand.self, GroupCommand.self,
            ShardsCommand.self, WorkflowsCommand.self, SchemaCommand.self, BackupCommand.self, RestoreCommand.self,
            UndoCommand.self,
            LogCommand.self,
            MirrorCommand.self, DoctorCommand.self,
            SetupCommand.self, CertificateCommand.self, CredentialsCommand.self,
        ]
    )
}
