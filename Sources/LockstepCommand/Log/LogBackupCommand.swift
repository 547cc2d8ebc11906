import ArgumentParser
import CLockstep
import Lockstep
import LockstepFleet
import LockstepLog

/// Copies the history in a data directory.
struct LogBackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Copy a data directory as of one moment, while its node runs.",
        discussion: """
            The backup has every answered update of the groups of which the node is a voting replica. It contains a file named \
            'unfinished' until all of it is verified and on disk.
            """
    )

    @Argument(help: "The data directory.")
    var directory: String

    @Option(help: "The directory of the backup: a new or an empty one.")
    var to: String

    func run() throws {
        var manifest = Manifest(owner: try LogCommand.open(directory).manifest.owner, identity: .random(in: 1 ... .max))
        manifest.backupTime = lockstep_realtime_ns()
        try LogCommand.copy(to: to) { copy in
            try LogCommand.retrying { try copy.fill(from: LogCommand.open(directory), as: manifest, coding: .wire) }
        }
        Terminal.write("The backup in \"\(to)\" is complete and verified.\n\(try LogCommand.open(to).manifest.summary)")
    }
}
