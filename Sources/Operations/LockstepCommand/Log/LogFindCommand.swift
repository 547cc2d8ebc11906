import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepLog
import LockstepStore

/// Searches the updates of all groups.
struct LogFindCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "find",
        abstract: "Print the commands of the store, and the other updates, that contain some words, with their times.",
        discussion: """
            A line has the time, the group, the version, and the command, or else the method with the first texts of its arguments. \
            An update is written to the log before it runs, so the log also has the commands that have failed.
            """)

    /// The most matches that are kept in memory to be sorted.
    private static let matchesMax = 100_000
    /// The most texts that are shown of a method's arguments.
    private static let textsMax = 4

    @Argument(help: "A data directory or a backup.")
    var directory: String

    @Argument(help: "The words, such as `del user:1`. The case of the letters A to Z does not matter.")
    var words: [String]

    func run() throws {
        let text = words.joined(separator: " ")
        guard let search = WordSearch(text) else { throw ValidationError("Give at least one word to look for.") }
        let store = try LogCommand.open(directory)
        var matches: [(time: Int64, line: String)] = []
        for group in store.manifest.groups.keys.sorted() {
            try store.reader(of: group).export(0 ... .max, matching: search) { update in
                matches += Self.descriptions(of: update, matching: search).map {
                    (update.position.time, "\(group) version \(update.position.version): \($0)")
                }
                guard matches.count <= Self.matchesMax else {
                    throw ProgramFailure("More than \(Self.matchesMax) updates match. Give more words.")
                }
            }
        }
        guard !matches.isEmpty else {
            throw ProgramFailure(
                "No update in \"\(directory)\" contains \"\(text)\". It may be older than the kept history.")
        }
        // The sort is stable, so the commands of one update keep their order.
        for (time, line) in matches.sorted(by: { $0.time < $1.time }) {
            Terminal.writeLine("\(Timestamp(nanoseconds: time).text) \(line)")
        }
    }

    /// Returns the matching commands of an update of the store, or the method and some texts of any other update.
    private static func descriptions(of update: ExportedUpdate, matching search: WordSearch) -> [String] {
        let arguments = update.arguments ?? []
        let commands = arguments.flatMap(LoggedCommand.all(in:))
        guard commands.isEmpty else { return commands.filter { search.matches($0.words) }.map(\.description) }
        let texts = arguments.flatMap(\.texts)
        let shown = (texts.filter(search.matchesPartly) + texts.filter { !search.matchesPartly($0) }).prefix(textsMax)
        return [LoggedCommand(words: [ByteString(update.method ?? update.kind)] + shown).description]
    }
}

extension ExportedUpdate.Value {
    /// The strings in this value that a person can read, such as the names of topics and files.
    fileprivate var texts: [ByteString] {
        switch self {
        case .text(let text): text.isEmpty ? [] : [ByteString(text)]
        case .bytes(let bytes):
            bytes.isEmpty || bytes.contains { $0 < UInt8(ascii: " ") } ? [] : [ByteString(bytes)]
        case .list(let values): values.flatMap(\.texts)
        case .map(let pairs): pairs.flatMap(\.value.texts)
        case .null, .scalar: []
        }
    }
}
