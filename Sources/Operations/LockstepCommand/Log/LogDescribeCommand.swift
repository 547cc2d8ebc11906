import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepLog

/// Prints the table of contents of a data directory.
struct LogDescribeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "describe", abstract: "Show the groups, snapshots and holders in a data directory or a backup.")

    @Argument(help: "A data directory or a backup. The node may be running.")
    var directory: String

    func run() throws {
        let store = try LogCommand.open(directory)
        let manifest = store.manifest
        let kind =
            manifest.backupTime.map { "Backup of \(time($0)), from" }
            ?? "Data directory \(manifest.identity.hexadecimal) of"
        let node = manifest.backup == nil ? "node \"\(manifest.owner.node)\" of " : ""
        Terminal.writeLine("\(kind) \(node)cluster \"\(manifest.owner.cluster)\"")
        if let file = manifest.damagedFile { Terminal.writeLine("\(file) was found damaged, and is kept.") }
        for (name, history) in manifest.sortedGroups {
            Terminal.writeLine(
                (["\nGroup \"\(name)\""] + lines(of: history, bytes: store.bytesOnDisk(of: name))).joined(
                    separator: "\n  "))
        }
    }

    private func lines(of history: GroupHistory, bytes: Int) -> [String] {
        let stored = history.stored
        var lines = ["history   \(history.versionsText), \(bytes) bytes\(history.isDamaged ? ", damaged" : "")"]
        if history.end.version > 0 { lines.append("updated   \(time(history.end.time))") }
        if let schema = stored.schema { lines.append("actor     \(schema.type), level \(stored.vote.level)") }
        lines.append("term      \(stored.vote.term), origin \(stored.vote.origin)")
        for (place, set) in stored.vote.sets.enumerated() {
            lines.append(
                "\(place == 0 ? "holders " : "proposed")  \(set.holders.values.sorted().joined(separator: ", "))")
            if set.voters != set.holders {
                lines.append("voters    \(set.voters.values.sorted().joined(separator: ", "))")
            }
        }
        lines += history.snapshots.map { snapshot in
            let below = snapshot.layers.dropLast().last.map { ", a delta over \($0.file)" } ?? ""
            let files = snapshot.databaseFiles
            let database = files.isEmpty ? "" : ", and \(files.bytes) bytes in \(files.count) database files"
            return
                "snapshot  version \(snapshot.position.version), \(snapshot.top.bytes) bytes, \(snapshot.top.file)\(below)\(database)"
        }
        if let head = history.signedHead {
            lines.append("signed    up to version \(head.position.version); `verify --keys` checks it")
        }
        return lines
    }

    private func time(_ nanoseconds: Int64) -> String { utcText(Int(nanoseconds / 1_000_000_000)) }
}
