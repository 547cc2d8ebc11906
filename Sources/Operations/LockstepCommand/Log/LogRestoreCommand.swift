import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepLog

/// Makes a data directory from a backup.
struct LogRestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Create a data directory from a backup, to return the whole cluster to that backup.",
        discussion: """
            Stop all nodes first, and restore the backup for one node. Give every other node either a directory \
            from 'lockstep log prepare', or a directory restored from the same backup with the same --id. Then start all nodes \
            together. The restored cluster refuses data directories from before the restore.

            You do not need a backup to replace the disk of a single node. Start that node with an empty data \
            directory, and the other members send it the state.
            """
    )

    @Argument(help: "The directory of the backup.")
    var backup: String

    @Option(help: "The data directory to create. It must be new or empty.")
    var to: String

    @Option(help: "The name of the cluster.")
    var cluster: String

    @Option(help: "The name of the node that will use the data directory.")
    var name: String

    @Option(help: "The number that the first restore printed. Pass it when you restore each further node.")
    var id: UInt64?

    @Option(
        help: ArgumentHelp(
            "The number of promotions that the witness of the cluster's mirror asks for, if the backup is from before a promotion.",
            valueName: "count"))
    var promotions: Int?

    func validate() throws {
        guard id != 0 else {
            throw ValidationError("--id is 0; it must be the number that the first restore has printed.")
        }
        try ValidationError.check(promotions ?? 1, in: 1...1_000_000, named: "--promotions")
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
        var manifest = Manifest(owner: LogOwner(cluster: cluster, node: name), identity: randomNumber())
        manifest.denials = source.manifest.denials
        try LogCommand.copy(to: to) { copy in
            try copy.fill(from: source, as: manifest, coding: .wire) { group, history in
                history.restore(as: origin, isComplete: source.manifest.incompleteGroups?.contains(group) != true)
                if let promotions { history.stored.vote.promotions = promotions }
            }
        }
        Terminal.write(
            "\"\(to)\" is the data directory of node \"\(name)\" of cluster \"\(cluster)\".\n\(source.manifest.summary)\(source.manifest.gaps)Give the other nodes directories from `lockstep log prepare`, or restore them with --id \(origin).\n"
        )
    }
}
