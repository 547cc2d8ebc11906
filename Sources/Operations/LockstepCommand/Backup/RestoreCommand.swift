import ArgumentParser
import Lockstep
import LockstepBackup
import LockstepConsole
import LockstepLog
import LockstepStore

/// Makes the data directories of all nodes from a backup.
struct RestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Create the data directories of all nodes from a backup, as of any moment in it.",
        discussion: """
            Stop all nodes, replace the data directory of each node by the new directory of its name, and start all nodes. The restored \
            cluster refuses the directories from before the restore, and those of any other restore.

            \(Timestamp.help)
            """)

    @Argument(help: "The directory of the backup.")
    var backup: String

    @Option(
        help: ArgumentHelp(
            "The folder that gets a data directory for each node. It must be new or empty.", valueName: "folder"))
    var to: String

    @Option(
        help: ArgumentHelp("Keep only the updates before this time.", valueName: "time"), transform: Timestamp.parse)
    var until: Timestamp?

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "The names of all nodes, without witnesses. By default those of the backup.", valueName: "name"))
    var nodes: [String] = []

    @Option(help: "The name of the cluster. By default that of the backup.")
    var cluster: String?

    @Option(
        help: ArgumentHelp(
            "The number of promotions that the witness of the cluster's mirror asks for, if the backup is from before a promotion.",
            valueName: "count"))
    var promotions: Int?

    @Flag(
        help:
            "Let another release start from the restored directories. That release must treat the restored updates as they were treated then."
    )
    var anyRelease = false

    func validate() throws {
        try ValidationError.check(promotions ?? 1, in: 1...1_000_000, named: "--promotions")
        try cluster.map(ValidationError.check(clusterName:))
        guard Set(nodes).count == nodes.count else { throw ValidationError("--nodes has a name twice.") }
    }

    func run() throws {
        let source = try Backup(at: backup)
        let names = nodes.isEmpty ? source.nodes : nodes
        let cluster = cluster ?? source.store.manifest.owner.cluster
        for name in names { try ValidationError.check(nodeName: name) }
        try LocalDisk(to).checkIsUnused()
        var restore = try Restore(source, before: until, for: names, promotions: promotions)
        if anyRelease { restore.allowAnyRelease() }
        let users = try RestoredUsers.all(in: source.store, after: restore.histories)
        // All directories are marked first, so that an interrupted restore leaves no node without a directory.
        let directories = try names.map { try DirectoryCopy(on: LocalDisk("\(to)/\($0)")) }
        for (name, directory) in zip(names, directories) {
            for (file, users) in users { try users.write(named: file, to: LocalDisk("\(to)/\(name)")) }
            try directory.showingProgress(in: to) { try restore.fill($0, for: LogOwner(cluster: cluster, node: name)) }
        }

        Terminal.writeLine("\"\(cluster)\" is restored to \((until ?? source.moments.upperBound).text).")
        for (group, history) in restore.histories.sorted(by: { $0.key < $1.key }) where history.end.version > 0 {
            Terminal.writeLine(
                "  \"\(group)\": version \(history.end.version) of \(Timestamp(nanoseconds: history.end.time).text)")
        }
        if restore.histories.values.allSatisfy({ $0.end.version == 0 }) {
            Terminal.writeLine("No group had any data at that moment.")
        }
        if !users.isEmpty {
            Terminal.writeLine("The users of the store do not go back. They are those of the end of the backup.")
        }
        for group in restore.groupsWithoutSignature {
            Terminal.writeLine(
                "The signature of \"\(group)\" is of a later time. Check the backup with `lockstep log verify --keys`, and then set `adoptsUnsignedHistory` for the first start."
            )
        }
        if until != nil, source.moments.upperBound - .present > .seconds(1) {
            Terminal.writeLine(
                "The backup has updates with times in the future, so a clock was wrong. Check the times above, and take --until from `lockstep log find`."
            )
        }
        if restore.needsFormerRelease {
            Terminal.writeLine(
                "The program was upgraded since. Start the release that ran at that moment, and then upgrade again. Other releases do not run the restored updates, unless you restore with --any-release."
            )
        }
        Terminal.write(source.store.manifest.gaps)
        Terminal.writeLine(
            "Give each node its directory, and start all nodes with the options that they had: \(names.map { "\(to)/\($0)" }.joined(separator: " "))"
        )
    }
}
