import DequeModule
import LockstepShards

/// Rewrites the commands of a primary so that they can share one transaction of several shards.
///
/// A move between the lists of two slots cannot share its transaction, because the push depends on the pop. But an import is the only
/// writer. So it can read the ends of the source beforehand, and replace the move by a pop and by a push of a known element.
struct ListMoves {
    /// The most bytes that are read from one end of a list. Larger elements are worth a transaction of their own.
    static let bytesMax = 4 << 20
    /// The most moves of one transaction.
    private static let movesMax = 256

    private struct Move {
        let source: ByteString
        let destination: ByteString
        let fromHead: Bool
        let toHead: Bool
    }

    private let commands: [(words: [ByteString], command: Command?)]
    /// The elements of each source, where nil stands for all elements that were not read.
    private var lists: [ByteString: Deque<ByteString?>] = [:]

    /// - Parameter all: Commands of one database, of which the first few are rewritten. An empty command runs nothing.
    init(_ all: [[ByteString]]) {
        var table = Interpreter.table
        var moveCount = 0
        // A malformed command gets its error in a transaction of its own.
        let parsed = all.map { (words: $0, command: $0.isEmpty ? nil : try? table.command(of: $0)) }
        commands = parsed.prefix { words, command in
            guard let command else { return words.isEmpty }
            guard Self.move(command, words) != nil else { return Self.isIndependent(command, words) }
            moveCount += 1
            return moveCount <= Self.movesMax
        }
    }

    /// The number of moves from each source.
    var sources: [ByteString: Int] {
        let moves = commands.compactMap { words, command in command.flatMap { Self.move($0, words) } }
        return moves.reduce(into: [:]) { $0[$1.source, default: 0] += 1 }
    }

    /// Returns the commands that read enough of a source for a number of moves.
    static func queries(of source: ByteString, count: Int) -> [[ByteString]] {
        [
            ["lrange", source, "0", ByteString(count - 1)], ["lrange", source, ByteString(-count), "-1"],
            ["llen", source],
        ]
    }

    /// Takes the replies to ``queries(of:count:)``. If one is missing or is an error, the moves from that source are not rewritten.
    mutating func learn(_ source: ByteString, from replies: [UInt8]) {
        var rest = replies[...]
        guard let head = Self.takeStrings(&rest), let tail = Self.takeStrings(&rest),
            let length = Self.takeNumber(after: ":", &rest)
        else { return }
        let unreadCount = length - head.count - tail.count
        let gap: [ByteString?] = unreadCount > 0 ? [nil] : []
        lists[source] = Deque(head.map(Optional.some) + gap + tail.dropFirst(max(0, -unreadCount)).map(Optional.some))
    }

    /// Returns the replacement of each command, up to the first move whose element is unknown.
    mutating func rewrite() -> [[[ByteString]]] {
        var replacements: [[[ByteString]]] = []
        for (words, command) in commands {
            guard let command else {
                replacements.append([])
                continue
            }
            guard let move = Self.move(command, words) else {
                follow(command, words)
                replacements.append([words])
                continue
            }
            let popped = move.fromHead ? lists[move.source]?.popFirst() : lists[move.source]?.popLast()
            guard case let element?? = popped else { break }
            push(element, to: move.destination, atHead: move.toHead)
            replacements.append([
                [move.fromHead ? "lpop" : "rpop", move.source],
                [move.toHead ? "lpush" : "rpush", move.destination, element],
            ])
        }
        return replacements
    }

    /// Applies a command that is no move to the known lists, or forgets the lists that it may change.
    private mutating func follow(_ command: Command, _ words: [ByteString]) {
        switch command.name {
        case "lpush", "rpush":
            for element in words[2...] { push(element, to: words[1], atHead: command.name == "lpush") }
        case "select": lists = [:]
        default: for key in command.keys(in: words) { lists[key] = nil }
        }
    }

    private mutating func push(_ element: ByteString, to key: ByteString, atHead: Bool) {
        if atHead { lists[key]?.prepend(element) } else { lists[key]?.append(element) }
    }

    /// Returns nil unless a command moves an element between two slots. A primary passes on blocking moves in these forms too.
    private static func move(_ command: Command, _ words: [ByteString]) -> Move? {
        guard ["lmove", "rpoplpush"].contains(command.name), words[1].keyPosition.slot != words[2].keyPosition.slot
        else { return nil }
        let ends = command.name == "lmove" ? words[3...].map(\.uppercased) : ["RIGHT", "LEFT"]
        guard ends.allSatisfy({ $0 == "LEFT" || $0 == "RIGHT" }) else { return nil }
        return Move(source: words[1], destination: words[2], fromHead: ends[0] == "LEFT", toHead: ends[1] == "LEFT")
    }

    /// Returns true if each slot of a command can run its piece without knowing the other slots.
    private static func isIndependent(_ command: Command, _ words: [ByteString]) -> Bool {
        guard command.usesOnlyItsEntries else { return false }
        let slots = Set(command.positions(in: words).map(\.slot))
        return slots.count <= 1 || Spread.of(command, words)?.spread.isUnconditional == true
    }

    // MARK: - Replies

    private static func takeNumber(after mark: Unicode.Scalar, _ bytes: inout ArraySlice<UInt8>) -> Int? {
        guard bytes.first == UInt8(ascii: mark), let end = bytes.firstIndex(of: UInt8(ascii: "\r")) else { return nil }
        defer { bytes = bytes[end...].dropFirst(2) }
        return Int(String(decoding: bytes[..<end].dropFirst(), as: UTF8.self))
    }

    private static func takeStrings(_ bytes: inout ArraySlice<UInt8>) -> [ByteString]? {
        guard let count = takeNumber(after: "*", &bytes) else { return nil }
        var strings: [ByteString] = []
        while strings.count < count {
            guard let length = takeNumber(after: "$", &bytes) else { return nil }
            strings.append(ByteString(Array(bytes.prefix(length))))
            bytes = bytes.dropFirst(length + 2)
        }
        return strings
    }
}
