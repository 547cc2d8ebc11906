import ArgumentParser
import Glibc
import Lockstep
import LockstepFleet
import LockstepLog

/// Prints the updates of a group.
struct LogExportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Print the updates of a group as JSON, one a line.",
        discussion: """
            A line has the version, time, kind, sender, method and arguments. Bytes are hexadecimal text, and a dictionary \
            whose keys are not strings is a list of pairs. The last updates of a log may not have run yet.
            """
    )

    @Argument(help: "A data directory, whose node may be running, or a backup.")
    var directory: String

    @Option(help: "The group; needed if the directory has several.")
    var group: String?

    @Option(help: "The first version. (default: the oldest that is kept)")
    var from: UInt64?

    @Option(help: "The last version. (default: the newest)")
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
        try reader.export((from ?? 0)...(until ?? .max)) { try checkOutput(puts($0.json)) }
        try checkOutput(fflush(nil))
        guard !reader.history.isDamaged else {
            throw ProgramFailure(
                "Updates of \"\(name)\" may be missing behind version \(reader.history.end.version). Run `lockstep log verify`."
            )
        }
    }

    private func checkOutput(_ result: Int32) throws {
        if result == EOF { throw ProgramFailure("The output cannot be written: \(String(cString: strerror(errno))).") }
    }
}

extension ExportedUpdate {
    fileprivate var json: String {
        let fields: KeyValuePairs<String, Value?> = [
            "version": .literal("\(position.version)"), "time": .text(time), "kind": .text(kind),
            "sender": sender.map(Value.text),
            "method": method.map(Value.text), "arguments": arguments.map(Value.list),
        ]
        return Value.map(fields.map { (.text($0), $1 ?? .null) }).json
    }

    /// The time in the format of RFC 3339, with nanoseconds.
    private var time: String {
        let (seconds, rest) = Int(position.time).quotientAndRemainder(dividingBy: 1_000_000_000)
        return
            "\(utcText(seconds).split(separator: " ").prefix(2).joined(separator: "T")).\("\(rest)".leftPadded(to: 9, with: "0"))Z"
    }
}

extension ExportedUpdate.Value {
    fileprivate var json: String {
        switch self {
        case .null: "null"
        case .literal(let text): text
        case .text(let text): JSONText.quoted(text)
        case .list(let values): "[\(values.map(\.json).joined(separator: ","))]"
        case .map(let pairs) where pairs.allSatisfy(\.key.isText):
            "{\(pairs.map { "\($0.json):\($1.json)" }.joined(separator: ","))}"
        case .map(let pairs): Self.list(pairs.map { .list([$0, $1]) }).json
        }
    }

    private var isText: Bool { if case .text = self { true } else { false } }
}
