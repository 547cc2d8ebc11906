import ArgumentParser
import FoundationEssentials
import Glibc
import Lockstep
import LockstepBackup
import LockstepConsole
import LockstepLog
import Logging

/// The commands for the backups of a cluster.
struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Copy a whole running cluster as of one moment, or verify such a backup.",
        subcommands: [Create.self, Verify.self], defaultSubcommand: Create.self)

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Copy all durable groups of a running cluster as of one moment, with their history.",
            discussion: """
                The backup has every update that was answered before the command began. Run the command with the settings of a node, or \
                on any host with the credentials of an operator and LOCKSTEP_SEEDS. A cluster on this host alone needs no settings.
                """)

        @Option(help: ArgumentHelp("The directory of the backup. It must be new or empty.", valueName: "directory"))
        var to: String

        @Option(
            help: ArgumentHelp(
                "An earlier backup on the same file system. Its files become hard links instead of copies. Each backup stays complete by itself.",
                valueName: "directory"))
        var base: String?

        @Option(help: .cluster)
        var cluster: String?

        @Flag(help: "Copy without the pauses that leave the writers most of their rate.")
        var fullSpeed = false

        func run() throws {
            let client = try ClientConfiguration.ofCommand("client", cluster: cluster)
            let earlier = try base.map { try Backup(at: $0).store }
            if let manifest = earlier?.manifest, manifest.backup == nil || manifest.owner.cluster != client.cluster {
                throw ProgramFailure(
                    "--base must be a directory that `lockstep backup` has made of the cluster \"\(client.cluster)\".")
            }
            let disk = LocalDisk(to)
            try disk.checkIsUnused()
            try disk.checkIsOutsideLogs()
            let line = ProgressLine()
            let logger = Logger.ofCommand("backup")
            let copy = ClusterBackup(of: client, to: disk, after: earlier, logger: logger) { event in
                switch event {
                case .copied(let bytes): line.show("Copying: \(bytes >> 20) MiB")
                case .verifying: line.show("Verifying the copy")
                case .retrying(let reason):
                    line.clear()
                    logger.warning("the backup tries again", metadata: ["reason": "\(reason)"])
                }
            }
            copy.rests = !fullSpeed
            do {
                defer { line.clear() }
                try copy.run()
            } catch  where access("\(to)/\(DirectoryCopy.marker)", F_OK) == 0 {
                throw ProgramFailure(error, leaving: to)
            }
            Terminal.writeLine(
                "The backup in \"\(to)\" is complete and verified. The members have sent \(copy.bytesCopied) bytes.\n\(try Backup(at: to).summary)"
            )
        }
    }

    struct Verify: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Read all of a backup, and fail unless it can be restored.")

        @Argument(help: "The directory of the backup.")
        var directory: String

        func run() throws {
            let backup = try Backup(at: directory)
            let problems = try backup.findDamage().map { "\($0)\n" }.joined() + backup.store.manifest.gaps
            guard problems.isEmpty else {
                throw ProgramFailure(
                    "\(problems)This backup would not restore the cluster. Copy it again, or use another backup.")
            }
            Terminal.writeLine("The backup in \"\(directory)\" is complete and intact.\n\(backup.summary)")
        }
    }
}

extension Backup {
    /// The earliest value of `restore --until`.
    var earliestText: String { (moments.lowerBound + .nanoseconds(1)).text }

    fileprivate var summary: String {
        let start = moments.lowerBound.nanoseconds == 0 ? "the beginning" : earliestText
        return
            "It has \(store.manifest.groups.count) groups of \"\(store.manifest.owner.cluster)\", at any moment from \(start) to \(moments.upperBound.text)."
    }
}

extension ProgramFailure {
    /// Creates the failure of a copy that leaves files.
    init(_ error: any Error, leaving path: String) {
        self.init(
            "\((error as? LockstepError)?.message ?? "\(error)")\nThe copy in \"\(path)\" is unfinished: remove it before you try again."
        )
    }
}

extension LocalDisk {
    /// Throws for a directory inside a data directory, with which it would be moved away or lost.
    fileprivate func checkIsOutsideLogs() throws {
        var folder = URL(fileURLWithPath: path).standardized
        while folder.pathComponents.count > 1 {
            folder.deleteLastPathComponent()
            guard access("\(folder.path)/manifest-a", F_OK) != 0 else {
                throw ProgramFailure(
                    "--to is inside \"\(folder.path)\", which is a data directory or a backup. Name a directory outside it."
                )
            }
        }
    }
}
