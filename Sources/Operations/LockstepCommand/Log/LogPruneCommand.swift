import ArgumentParser
import Lockstep
import LockstepLog

struct LogPruneCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "prune", abstract: "Remove old history from the data directory of a stopped node.",
        discussion: """
            The command removes the snapshots and log entries that a restart does not need. It works on a full disk. \
            Queries of the past can no longer reach the removed versions on this node.

            Lower the group's retention too, or the history will fill the disk again.
            """)

    @Argument(help: "The data directory of a node that is not running.")
    var directory: String

    @Option(help: "The name of the group. Without it, all groups are pruned.")
    var group: String?

    @Option(help: "The number of each group's latest snapshots to keep, with the log from the oldest of them on.")
    var keep: Int

    func validate() throws {
        guard keep >= 1 else { throw ValidationError("--keep is \(keep); it must be 1 or more.") }
    }

    func run() throws {
        let manifest = try LogStore.prune(LocalDisk(directory), of: group, keepingSnapshots: keep)
        print("\"\(directory)\" now has:\n\(manifest.summary)", terminator: "")
    }
}
