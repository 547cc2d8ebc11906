import DequeModule
import Glibc
import LockstepStore

/// The latest slow commands of one node's clients.
@RedisLoop
final class SlowLog {
    /// The most words of an entry, and the most bytes of each, as in Redis.
    private static let wordsMax = 32
    private static let wordBytesMax = 128

    /// The microseconds from which a command is logged; `Int.max` while the log is off.
    @exclusivity(unchecked) var threshold = Int.max
    var capacity = 0 { didSet { trim() } }
    /// The entries as replies, latest first.
    private var entries: Deque<ByteString> = []
    private var nextID = 0

    func add(_ words: [ByteString], microseconds: Int, address: String, clientName: String) {
        var shown = words.prefix(Self.wordsMax).map { word in
            word.count <= Self.wordBytesMax
                ? word
                : ByteString(
                    word.part(0..<Self.wordBytesMax).bytes + "... (\(word.count - Self.wordBytesMax) more bytes)".utf8)
        }
        if words.count > shown.count {
            shown[shown.count - 1] = ByteString("... (\(words.count - shown.count + 1) more arguments)")
        }
        var entry = Reply()
        entry.array(6)
        for number in [nextID, time(nil), microseconds] { entry.integer(number) }
        entry.strings(shown)
        entry.field(ByteString(address), ByteString(clientName))
        entries.prepend(ByteString(entry.bytes))
        nextID += 1
        trim()
    }

    private func trim() { entries.removeLast(max(0, entries.count - capacity)) }

    /// Answers `SLOWLOG`.
    func answer(_ arguments: inout Arguments, to reply: inout Reply) throws(CommandError) {
        switch arguments.option() {
        case "LEN": reply.integer(entries.count)
        case "RESET":
            entries = []
            reply.ok()
        default:
            let count =
                arguments.isEmpty
                ? 10
                : try arguments.integer(atLeast: -1, or: CommandError("count should be greater than or equal to -1"))
            let chosen = entries.prefix(count < 0 ? entries.count : min(count, entries.count))
            reply.array(chosen.count)
            for entry in chosen { reply.append(entry) }
        }
    }
}
