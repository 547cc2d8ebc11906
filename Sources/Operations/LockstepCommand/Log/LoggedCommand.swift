import Lockstep
import LockstepStore

/// A command of the store, as a log has it.
struct LoggedCommand: CustomStringConvertible {
    /// The most words of a description, and the most bytes of each word.
    private static let shownWordsMax = 16
    private static let shownBytesMax = 128

    let words: [ByteString]

    /// Returns the commands of all requests in an argument of an update.
    static func all(in value: ExportedUpdate.Value) -> [LoggedCommand] {
        switch value {
        case .list(let values): values.flatMap(all(in:))
        case .map(let pairs):
            if case .bytes(let bytes) = value["commands"], value["usesRESP3"] != nil {
                CommandList(bytes: bytes).map(LoggedCommand.init(words:))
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
        return shown.joined(separator: " ") + (words.count > Self.shownWordsMax ? " ..." : "")
    }
}

extension ExportedUpdate.Value {
    /// The value of a struct's field; nil if this is no struct with that field.
    fileprivate subscript(field: String) -> Self? {
        guard case .map(let pairs) = self else { return nil }
        return pairs.first { if case .text(field) = $0.key { true } else { false } }?.value
    }
}
