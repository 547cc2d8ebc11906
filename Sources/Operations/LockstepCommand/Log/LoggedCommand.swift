import Lockstep
import LockstepStore

/// A command of the store, as a log has it.
struct LoggedCommand: CustomStringConvertible {
    /// The most words of a description, and the most bytes of each word.
    private static let shownWordsMax = 16
    private static let shownBytesMax = 128

    let words: [ByteString]
    /// The database that was selected when the command's request began.
    var database = 0

    /// Returns the commands of all requests in an argument of an update.
    static func all(in value: ExportedUpdate.Value) -> [LoggedCommand] {
        switch value {
        case .list(let values): values.flatMap(all(in:))
        case .map(let pairs):
            if case .bytes(let bytes) = value["commands"], value["usesRESP3"] != nil {
                CommandList(bytes: bytes).map { LoggedCommand(words: $0, database: value["database"]?.number ?? 0) }
            } else {
                pairs.flatMap { all(in: $0.value) }
            }
        default: []
        }
    }

    /// The command as a person would type it into `redis-cli`. Three dots stand for the rest of a long word or command.
    var description: String {
        let shown = words.prefix(Self.shownWordsMax).map { word in
            let escaped = word.escaped(bytesMax: Self.shownBytesMax)
            let needsQuotes = escaped.isEmpty || escaped.contains { " '\\".contains($0) }
            return needsQuotes ? "\"\(escaped)\"" : escaped
        }
        let command = shown.joined(separator: " ") + (words.count > Self.shownWordsMax ? " ..." : "")
        return database == 0 ? command : "\(command) (after SELECT \(database))"
    }
}

extension ExportedUpdate.Value {
    fileprivate var number: Int? { if case .scalar(let value) = self { Int("\(value)") } else { nil } }

    /// The value of a struct's field; nil if this is no struct with that field.
    fileprivate subscript(field: String) -> Self? {
        guard case .map(let pairs) = self else { return nil }
        return pairs.first { if case .text(field) = $0.key { true } else { false } }?.value
    }
}
