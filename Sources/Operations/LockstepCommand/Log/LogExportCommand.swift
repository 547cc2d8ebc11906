import ArgumentParser
import Glibc
import Lockstep
import LockstepConsole
import LockstepLog

/// Prints the updates of a group.
struct LogExportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Print the updates of a group as JSON, one update per line.",
        discussion: """
            Each line has the version, time, kind, sender, method and arguments of one update. Bytes are printed as \
            hexadecimal text. A dictionary whose keys are not strings is printed as a list of pairs.

            An update is written to the log before it runs, so the last updates of a log may not have run yet.
            """
    )

    @Argument(help: "A data directory or a backup. The node may be running.")
    var directory: String

    @Option(help: "The name of the group. Required if the directory has several groups.")
    var group: String?

    @Option(help: "The first version to print. (default: the oldest version in the log)")
    var from: UInt64?

    @Option(help: "The last version to print. (default: the newest version in the log)")
    var until: UInt64?

    func validate() throws {
        if let from, let until, from > until {
            throw ValidationError("--from is \(from); it must not exceed --until, which is \(until).")
        }
    }

    func run() throws {
        let store = try LogCommand.open(directory)
        let names = store.manifest.groups.keys.sorted()
        guard let name = group ?? (names.count == 1 ? names.first : nil), names.contains(name) else {
            throw ProgramFailure("\"\(directory)\" has the groups \(names). Name one of them with --group.")
        }
        let reader = store.reader(of: name)
        if let asked = from ?? until, let cut = reader.history.snapshots.first?.position.version, max(asked, 1) <= cut {
            throw ProgramFailure(
                "Version \(asked) of \"\(name)\" is no longer kept. Name \(cut + 1) or later, or an older backup.")
        }
        try reader.export((from ?? 0)...(until ?? .max)) { try checkOutput(puts($0.json.line())) }
        try checkOutput(fflush(nil))
        guard !reader.history.isDamaged else {
            throw ProgramFailure(
                "Updates of \"\(name)\" may be missing after version \(reader.history.end.version). Run `lockstep log verify`."
            )
        }
    }

    private func checkOutput(_ result: Int32) throws {
        if result == EOF { throw ProgramFailure("The output cannot be written: \(String(cString: strerror(errno))).") }
    }
}

extension ExportedUpdate {
    fileprivate var json: JSONObject {
        [
            "version": position.version, "time": Timestamp(nanoseconds: position.time).text, "kind": kind,
            "sender": sender, "method": method,
            "arguments": arguments,
        ]
    }

}

extension ExportedUpdate.Value: Encodable {
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .scalar(let value): try container.encode(value)
        case .text(let text): try container.encode(text)
        case .bytes(let bytes): try container.encode(bytes.hexDigits)
        case .list(let values): try container.encode(values)
        case .map(let pairs):
            let members: [(String, any Encodable)] = pairs.compactMap { key, value in
                if case .text(let name) = key { (name, value) } else { nil }
            }
            guard members.count == pairs.count else { return try container.encode(pairs.map { [$0, $1] }) }
            try container.encode(JSONObject(members: members))
        }
    }
}
