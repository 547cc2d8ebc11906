import ArgumentParser
import Lockstep
import LockstepFleet
import LockstepLog

/// Makes a data directory from a backup.
struct LogRestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Make a node's data directory from a backup, to begin a cluster anew.",
        discussion: """
            End all nodes first. Give each other node an empty directory, or one restored from the same backup with the same --id, and start them \
            together. Directories of the former history are refused.

            A single node that has lost its disk needs no backup: start it with an empty directory.
            """
    )

    @Argument(help: "The directory of the backup.")
    var backup: String

    @Option(help: "The data directory: a new or an empty one.")
    var to: String

    @Option(help: "The name of the cluster.")
    var cluster: String

    @Option(help: "The name of the node.")
    var name: String

    @Option(help: "The number that the first restore has printed, for each further node.")
    var id: UInt64?

    func validate() throws {
        guard id != 0 else {
            throw ValidationError("--id is 0; it must be the number that the first restore has printed.")
        }
        try ValidationError.check(clusterName: cluster)
        try ValidationError.check(nodeName: name)
    }

    func run() throws {
        let source = try LogCommand.open(backup)
        guard source.manifest.backupTime != nil else {
            throw ProgramFailure(
                "\"\(backup)\" is a data directory. Make a backup of it with `lockstep log backup`, and restore that.")
        }
        let origin = id ?? .random(in: 1 ... .max)
        let manifest = Manifest(owner: LogOwner(cluster: cluster, node: name), identity: randomNumber())
        try LogCommand.copy(to: to) { copy in
            try copy.fill(from: source, as: manifest, coding: .wire) { $0.restore(as: origin) }
        }
        Terminal.write(
            "\"\(to)\" is the data directory of node \"\(name)\" of cluster \"\(cluster)\".\n\(source.manifest.summary)\(source.manifest.gaps)Start the other nodes empty, or restore them with --id \(origin).\n"
        )
    }
}
