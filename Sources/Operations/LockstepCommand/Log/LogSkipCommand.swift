import ArgumentParser
import Lockstep
import LockstepLog

struct LogSkipCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skip", abstract: "Make all members skip an update that hangs or exhausts their memory.",
        discussion: """
            While all members are down, run this command on the data directory of one member. Then start all \
            members. The update keeps its version and its time, but no replica runs its method.

            An update that traps is skipped automatically. Skip only an update that no member has finished. If a member has run the update and answered its \
            caller, the skip may undo it.

            The node drops the skip, and logs a warning, if the group runs or recovers without this directory, or if \
            the snapshot of another member already includes the update.
            """)

    @Argument(help: "The data directory of a member.")
    var directory: String

    @Option(help: "The name of the group.")
    var group: String

    @Option(help: "The version of the update, as 'lockstep log export' prints it.")
    var version: UInt64

    func run() throws {
        let poison = try Poison.skip(version: version, of: group, on: LocalDisk(directory))
        print("The next recovery of \"\(group)\" skips version \(version), \(poison.method). Start all members.")
    }
}
