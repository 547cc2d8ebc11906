import ArgumentParser
import CLockstep
import Lockstep
import LockstepFleet
import LockstepLog

/// Copies the history in a data directory.
struct LogBackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Copy a data directory as of one moment, while its node runs.",
        discussion: """
            The backup has every answered update of the groups of which the node is a voting replica. It contains a file named \
            'unfinished' until all of it is verified and on disk.

            The exit code is 2 if the directory has a group of which the node is no voting replica. The backup is then valid \
            for the other groups only.
            """
    )

    @Argument(help: "The data directory.")
    var directory: String

    @Option(help: "The directory of the backup: a new or an empty one.")
    var to: String

    func run() throws {
        let owner = try LogCommand.open(directory).manifest.owner
        try LogCommand.copy(to: to) { copy in
            try Self.retryingWhileFilesChange {
                let source = try LogCommand.open(directory)
                var manifest = Manifest(owner: owner, identity: .random(in: 1 ... .max))
                (manifest.backupTime, manifest.incompleteGroups) = (
                    lockstep_realtime_ns(), source.manifest.groupsNotHeld
                )
                try copy.fill(from: source, as: manifest, coding: .wire)
            }
        }
        let backup = try LogCommand.open(to).manifest
        guard backup.gaps.isEmpty else {
            Terminal.write("The backup in \"\(to)\" is incomplete.\n\(backup.summary)\(backup.gaps)")
            throw ProgramExit(code: 2)
        }
        Terminal.write("The backup in \"\(to)\" is complete and verified.\n\(backup.summary)")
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
        return sortedGroups.filter { _, history in
            // A restored directory has entries and no holders.
            history.stored.vote.sets.last.map { $0.holders[identity] == nil } ?? (history.end.index == 0)
        }.map(\.key)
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
