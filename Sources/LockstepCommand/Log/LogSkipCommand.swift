import ArgumentParser
import Lockstep
import LockstepLog

struct LogSkipCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skip", abstract: "Lets all members skip an update that has ended them.",
        discussion: """
            Run it on the directory of one member while all are down, and then start all. The update keeps its version and its \
            time, and its method runs on no replica. The skip is dropped, with a warning in the node's log, if the group runs or \
            recovers without this directory, or if the snapshot of another member has the update.
            """)

    @Argument(help: "The data directory of a member that has crashed.")
    var directory: String

    @Option(help: "The name of the group.")
    var group: String

    @Option(help: "The version that the error of `host` names.")
    var version: UInt64

    @Flag(help: "Skip an update that has not crashed this member, such as one that never ends.")
    var force = false

    func run() throws {
        let poison = try Poison.skip(version: version, of: group, on: LocalDisk(directory), isForced: force)
        print("The next recovery of \"\(group)\" skips version \(version), \(poison.method). Start all members.")
    }
}
