import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepLog

/// `lockstep log recover`: lets durable groups go on without holders that are lost for good.
struct LogRecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Resume durable groups whose quorum is permanently lost. This can lose updates.",
        discussion: """
            Use this command only if the missing data directories cannot be brought back. First make sure that their \
            nodes have stopped and cannot start again.

            Without --accept-loss, the command reports what may be lost and changes nothing. With --accept-loss, \
            each waiting group continues from the most recent log among the running nodes. If the directory's node \
            is a member of a running cluster, the groups continue at once. If the node is stopped, they continue at \
            its next start.
            """)

    @Argument(help: "The data directory of a node that has survived.")
    var directory: String

    @Option(help: "The name of the group to recover. (default: all groups in the directory)")
    var group: String?

    @Flag(help: "Resume the groups, even though updates that were answered may be lost.")
    var acceptLoss = false

    private typealias Group = (name: String, storage: GroupStatus.Storage)

    func run() throws {
        let disk = LocalDisk(directory)
        // Read first: locking would create a directory that is misspelled.
        let manifest = try LogStore.open(disk, .read).manifest
        let names = manifest.groups.keys.sorted()
        if let group, !names.contains(group) {
            throw ProgramFailure(
                "There is no group \"\(group)\" in \"\(disk.path)\". Name one of: \(names.joined(separator: ", ")).")
        }
        let chosen = group.map { [$0] } ?? names
        do {
            try recover(chosen, in: LogStore.open(disk, .write))
        } catch LogError.locked {
            try recover(chosen, at: StatusAddress(cluster: manifest.owner.cluster, node: manifest.owner.node))
        }
    }

    /// Marks the directory of a stopped node. Any other voter may be missing at its next start.
    private func recover(_ names: [String], in store: LogStore) throws {
        defer { store.close() }
        let node = store.manifest.owner.node
        let identity = store.manifest.identity
        let groups = try names.map { name -> Group in
            var reader = store.reader(of: name)
            _ = try reader.verify()
            let others = reader.history.stored.vote.sets.flatMap(\.voters).filter { $0.key != identity }.map(\.value)
            let awaited = Set(others).sorted() + (reader.history.isDamaged ? ["\(node) (damaged)"] : [])
            return (
                name,
                GroupStatus.Storage(
                    reader.history, bytes: store.bytesOnDisk(of: name), awaited: awaited, isRecovering: false)
            )
        }
        guard let accepted = explain(groups, on: node) else { return }
        try store.apply(accepted.map { name in (name, { @Sendable in $0.stored.acceptsLoss = true }) })
        Terminal.writeLine(
            """
            The loss is accepted. Start all other surviving nodes, and then "\(node)": the log of a node that comes later does not count. \
            If half of the seeds or more are lost, first take them out of `seeds` on the surviving nodes.
            """
        )
    }

    /// Accepts the loss in a running cluster.
    private func recover(_ names: [String], at address: StatusAddress) throws {
        if let progress = JoinProgress(at: address) {
            Terminal.write(progress.text(of: address))
            throw ProgramFailure(
                "Nothing was changed. Stop the node \"\(address.node)\", run this command again, and then start the node."
            )
        }
        let status = try NodeStatus(at: address)
        guard status.hearsMajority else {
            throw ProgramFailure(
                """
                Nothing was changed: "\(address.node)" hears no majority. Start the missing nodes. Only if they are lost for \
                good, stop this node and run this command again.
                """)
        }
        let groups = try status.groups.filter { names.contains($0.id.name) }.map { group -> Group in
            guard let storage = group.status?.storage else {
                throw ProgramFailure(
                    "The group \"\(group.id)\" has not reported its log. Try again, or name another with --group.")
            }
            return (group.id.name, storage)
        }
        for name in explain(groups, on: address.node) ?? [] {
            try AdminCommand.acceptLoss(group: name).give(to: address)
            Terminal.writeLine("The loss is accepted: \"\(name)\" goes on.")
        }
    }

    /// Prints what may be lost, and returns the groups that are to go on; nil if nothing is to change.
    private func explain(_ groups: [Group], on node: String) -> [String]? {
        let waiting = groups.filter { !$0.storage.awaited.isEmpty }
        guard !waiting.isEmpty else {
            Terminal.writeLine("No group of \"\(node)\" waits for a data directory. Nothing was changed.")
            return nil
        }
        for (name, storage) in waiting {
            Terminal.writeLine(
                """
                \(name): the log of \(node) ends with \(storage.lastUpdate). The group would no longer wait for \
                \(storage.awaited.joined(separator: ", ")).
                """)
        }
        Terminal.writeLine(Self.danger)
        if !acceptLoss { Terminal.writeLine("Nothing was changed. To continue, add --accept-loss.") }
        return acceptLoss ? waiting.map(\.name) : nil
    }

    private static let danger = """

        A group goes on with the best log among the nodes that run. Later updates are lost, even if they were answered, and
        their versions are given out again. A new history begins: the sessions, watches and locks of all clients end.
        If the missing nodes still run, or come back by themselves and form a cluster, the group has two histories, and one of
        them will be lost. End those nodes first, keep them from starting, and move their data directories away.

        """
}
