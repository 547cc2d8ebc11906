import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepLog

/// Makes the data directory of a further node of a restored or promoted cluster.
struct LogPrepareCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "prepare",
        abstract: "Create the small data directory with which a further node joins a restored or promoted node.",
        discussion: """
            The new directory has only the names of the groups. Its node waits for the restored node, and gets the state from there. \
            Nodes with empty directories would begin the groups anew if the restored node failed during its first start.
            """)

    @Argument(help: "The data directory that was restored or promoted, before its first start.")
    var directory: String

    @Option(help: "The name of the further node.")
    var name: String

    @Option(help: "The data directory to create. It must be new or empty.")
    var to: String

    func validate() throws { try ValidationError.check(nodeName: name) }

    func run() throws {
        let restored = try LogCommand.open(directory).manifest
        guard restored.isRestored, restored.owner.node != name else {
            throw ProgramFailure(
                """
                "\(directory)" must be restored or promoted for another node than "\(name)", and must not have been started yet. A node \
                that joins a running cluster needs only an empty directory.
                """)
        }
        try LogStore.prepare(LocalDisk(to), for: name, awaiting: restored)
        Terminal.writeLine(
            "\"\(to)\" is the data directory of node \"\(name)\", which waits for \"\(restored.owner.node)\".")
    }
}
