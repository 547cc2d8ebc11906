import ArgumentParser
import Lockstep
import LockstepLog

struct LogAllowReleaseCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "allow-release", abstract: "Let another release run the updates after the last snapshots.",
        discussion: """
            A node that has crashed has updates after its last snapshots, and only the release that has acknowledged \
            them may run them again. If that release is no longer available, run this command on the data directory \
            of each stopped node.

            Do so only if both releases treat those updates alike. Otherwise the next release changes results that \
            callers have already received.
            """)

    @Argument(help: "The data directory of a stopped node.")
    var directory: String

    func run() throws {
        try LogStore.allowAnyRelease(on: LocalDisk(directory))
        print("The next release that starts with \"\(directory)\" may run its logs.")
    }
}
