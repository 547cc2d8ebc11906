import ArgumentParser
import CLockstep
import Lockstep
import LockstepConsole
import LockstepLog

/// Copies the history in a data directory.
struct LogBackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract:
            "Back up a single data directory, for example while its cluster cannot run. Otherwise use 'lockstep backup'.",
        discussion: """
            The backup contains every answered update of each group of which the node is still a holder, that is, a voting \
            replica with the state. Until the whole backup is verified and on disk, it contains a file named \
            'unfinished'.

            If the node is not a holder of some group in its directory, the command names that group and exits with \
            2. The backup is then valid for the other groups only.
            """
    )

    @Argument(help: "The data directory to back up.")
    var directory: String

    @Option(help: "The directory to write the backup to. It must be new or empty.")
    var to: String

    func run() throws {
        let owner = try LogCommand.open(directory).manifest.owner
        guard NodeConfiguration.isName(owner.node) else {
            throw ProgramFailure(
                "\"\(directory)\" belongs to a mirror or its witness. Back up the data directory of a node.")
        }
        // The directory still names its node as a holder, although the other members have gone on.
        if JoinProgress(at: StatusAddress(cluster: owner.cluster, node: owner.node))?.keptOut != nil {
            throw ProgramFailure(
                "The members keep \"\(owner.node)\" out, so its directory lacks the latest updates. Back up another node."
            )
        }
        // A running node deletes files, which the copy can still read if it has opened them first.
        OpenFiles.raiseLimit()
        try DirectoryCopy(on: LocalDisk(to)).showingProgress(in: to) { copy in
            try Self.retryingWhileFilesChange {
                let source = try LogCommand.open(directory)
                var manifest = Manifest(owner: owner, identity: .random(in: 1 ... .max))
                manifest.denials = source.manifest.denials?.revocations
                manifest.lastDeletionTime = source.manifest.lastDeletionTime
                manifest.backupTime = source.manifest.backupTime ?? lockstep_realtime_ns()
                manifest.incompleteGroups = source.manifest.groupsNotHeld
                try copy.fill(from: source, as: manifest, coding: .wire)
            }
        }
        let backup = try LogCommand.open(to).manifest
        guard backup.gaps.isEmpty else {
            Terminal.write("The backup in \"\(to)\" is incomplete.\n\(backup.summary)\(backup.gaps)")
            throw ProgramExit(code: 2)
        }
        Terminal.write(
            "The backup in \"\(to)\" is verified. If other members have gone on without \"\(owner.node)\", it lacks their later updates.\n\(backup.summary)"
        )
    }

    /// Copies again as long as each attempt finds other damage, because a running node has freed another file. Real damage
    /// is found again.
    private static func retryingWhileFilesChange(_ copy: () throws -> Void) throws {
        var found: [LogError] = []
        while true {
            do {
                return try copy()
            } catch let error as LogError {
                found.append(error)
                guard case .damaged = error, found.count(where: { $0 == error }) < 3, found.count < 50 else {
                    throw error
                }
            }
        }
    }
}

extension Manifest {
    /// The groups of which this directory may lack answered updates, because it is not among their holders.
    fileprivate var groupsNotHeld: [String] {
        guard backupTime == nil else { return incompleteGroups ?? [] }
        return sortedGroups.filter { !holds($0.value) }.map(\.key)
    }

    /// One line for each group of which a backup may lack answered updates, with the next step.
    var gaps: String {
        (incompleteGroups ?? []).map { group in
            let holders = groups[group]?.stored.vote.sets.last?.holders.values.sorted() ?? []
            let lack = groups[group]?.end.index == 0 ? "has no state" : "may lack the latest updates"
            let advice =
                holders.isEmpty
                ? "The group has not begun on that node."
                : "Use a backup of \(holders.joined(separator: " or ")) for it."
            return "The backup \(lack) of \"\(group)\", because \"\(owner.node)\" was no voting replica. \(advice)\n"
        }.joined()
    }
}
