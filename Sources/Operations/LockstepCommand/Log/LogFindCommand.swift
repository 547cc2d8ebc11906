import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepLog

/// Searches the updates of all groups.
struct LogFindCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "find",
        abstract:
            "Print the times of the updates whose arguments contain a text, such as a key or a command of the store.")

    /// The most matches that are kept in memory to be sorted.
    private static let matchesMax = 100_000

    @Argument(help: "A data directory or a backup.")
    var directory: String

    @Argument(help: "The text. The case of the letters A to Z does not matter.")
    var text: String

    func validate() throws {
        guard !text.isEmpty else { throw ValidationError("The text is empty.") }
    }

    func run() throws {
        let store = try LogCommand.open(directory)
        let pattern = text.utf8.map(Self.lowercased)
        var matches: [(time: Int64, group: String, version: UInt64)] = []
        for (group, history) in store.manifest.groups {
            try store.reader(of: group).forEachRecord(from: history.snapshots.first?.position.index ?? 0) { record in
                record.forEach { entry, position in
                    let bytes = entry.payload.lazy.map(Self.lowercased)
                    guard entry.kind == .update, bytes.indices.contains(where: { bytes[$0...].starts(with: pattern) })
                    else { return }
                    matches.append((position.time, group, position.version))
                }
                guard matches.count <= Self.matchesMax else {
                    throw ProgramFailure("More than \(Self.matchesMax) updates match. Give a longer text.")
                }
            }
        }
        guard !matches.isEmpty else {
            throw ProgramFailure(
                "No update in \"\(directory)\" contains \"\(text)\". It may be older than the kept history.")
        }
        for (time, group, version) in matches.sorted(by: <) {
            Terminal.writeLine("\(Timestamp(nanoseconds: time).text) \(group) version \(version)")
        }
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 {
        (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(byte) ? byte | 0x20 : byte
    }
}
