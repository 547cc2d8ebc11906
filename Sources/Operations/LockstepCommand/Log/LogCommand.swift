import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepLog

/// The commands for data directories.
struct LogCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log",
        abstract: "Inspect, verify and repair the data directories of durable groups.",
        subcommands: [
            LogDescribeCommand.self, LogVerifyCommand.self, LogExportCommand.self, LogFindCommand.self,
            LogBackupCommand.self,
            LogPrepareCommand.self, LogReplayCommand.self, LogRecoverCommand.self,
            LogSkipCommand.self, LogAllowReleaseCommand.self,
            LogPruneCommand.self, LogKeygenCommand.self,
        ]
    )

    /// Reads up to five times, until a result is free of damage: a running node changes files under a reader.
    static func retrying<Value>(_ read: () throws -> Value, until isIntact: (Value) -> Bool = { _ in true }) throws
        -> Value
    {
        for _ in 1..<5 {
            do {
                let value = try read()
                if isIntact(value) { return value }
            } catch LogError.damaged {
                // A running node may have changed the files. The last attempt throws if the damage is real.
            }
            usleep(50_000)
        }
        return try read()
    }

    /// Opens a directory for reading, even while its node runs.
    static func open(_ path: String) throws -> LogStore {
        try retrying(
            { try LogStore.open(LocalDisk(path), .read) },
            until: { !$0.manifest.groups.values.contains(where: \.isDamaged) })
    }

}

extension GroupHistory {
    /// The versions that the history keeps, as text.
    var versionsText: String { "versions \(snapshots.first?.position.version ?? 0) to \(end.version)" }
}

extension Manifest {
    /// The groups, by name.
    var sortedGroups: [(key: String, value: GroupHistory)] { groups.sorted { $0.key < $1.key } }

    /// One line for each group.
    var summary: String { sortedGroups.map { "  \"\($0)\": \($1.versionsText)\n" }.joined() }
}
