import ArgumentParser
import Lockstep
import LockstepLog

struct LogSkipCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skip", abstract: "Make all members skip an update that has crashed them.",
        discussion: """
            While all members are down, run this command on the data directory of one member. Then start all \
            members. The update keeps its version and its time, but no replica runs its method.

            Skip only an update that has crashed all members. If a member has run the update and answered its \
            caller, the skip may undo it.

            The node drops the skip, and logs a warning, if the group runs or recovers without this directory, or if \
            the snapshot of another member already includes the update.
            """)

    @Argument(help: "The data directory of a member that has crashed.")
    var directory: String

    @Option(help: "The name of the group.")
    var group: String

    @Option(help: "The version of the update, as the 'poisoned' error names it.")
    var version: UInt64

    @Flag(help: "Skip an update that has not crashed this member, such as an update that hangs.")
    var force = false

    func run() throws {
        let poison = try Poison.skip(version: version, of: group, on: LocalDisk(directory), isForced: force)
        print("The next recovery of \"\(group)\" skips version \(version), \(poison.method). Start all members.")
    }
}
