import LockstepShards

/// A Redis command: its form, its keys, and the code that a shard runs for it.
///
/// The log of a durable group holds commands by name. So a release that adds a command, or changes what a command does, must raise
/// the level of ``StoreShard`` and keep the former behavior below that level.
package final class Command: Sendable {
    package struct Flags: OptionSet, Sendable {
        package let rawValue: Int

        package init(rawValue: Int) { self.rawValue = rawValue }

        package static let write = Flags(rawValue: 1 << 0)
        /// The command writes, and is refused at the memory limit.
        package static let grow: Flags = [write, Flags(rawValue: 1 << 1)]
        /// The command takes time in proportion to the sizes of its values, however short its reply is.
        static let linear = Flags(rawValue: 1 << 2)
        /// The command concerns all keys of a database.
        package static let allKeys = Flags(rawValue: 1 << 3)
        /// The command for all keys only takes samples. So it visits one shard after the other, and holds no slot.
        package static let samples: Flags = [allKeys, Flags(rawValue: 1 << 9)]
        package static let noScript = Flags(rawValue: 1 << 4)
        /// The node of the client answers the command. A shard runs the command only for a script or a transaction.
        package static let atNode = Flags(rawValue: 1 << 5)
        /// The command may publish a message, so its request needs a ``Request/publisher``.
        package static let publishes = Flags(rawValue: 1 << 6)
        /// The command may use keys that are not among its arguments, or the cache of scripts.
        static let undeclaredKeys = Flags(rawValue: 1 << 7)
        /// The command is linear at worst, and counts only the elements that it has visited.
        static let searches: Flags = [linear, Flags(rawValue: 1 << 8)]

        /// True for the flags of a script. The joined flags of other commands can have both parts too.
        package var includeScripts: Bool { isSuperset(of: [.publishes, .undeclaredKeys]) }
    }

    /// The places of a command's keys among its name and arguments.
    package enum Keys: Sendable {
        case none
        /// From `first` through `last`, where -1 is the last argument.
        case range(first: Int, last: Int, step: Int = 1)
        /// As many keys as the argument at `index` says, after that argument; and the destination before it, if there is one.
        case counted(index: Int, hasDestination: Bool = false)
        case found(@Sendable ([ByteString]) -> [ByteString])

        static let first = Keys.range(first: 1, last: 1)
        static let second = Keys.range(first: 2, last: 2)
        static let firstTwo = Keys.range(first: 1, last: 2)
        static let all = Keys.range(first: 1, last: -1)
    }

    /// The name in lower case.
    package let name: String
    /// The number of words, counting the name; negative for a least number.
    package let arity: Int
    /// The arity of each subcommand, by its name in upper case; empty for a command without subcommands.
    package let subcommands: [ByteString: Int]
    package let flags: Flags
    package let keys: Keys
    /// The kind of value for which the command may block; nil if it never blocks.
    package let awaits: ValueKind?
    let run: @Sendable (Interpreter) throws -> Void

    init(
        _ name: String, _ arity: Int, _ flags: Flags = [], keys: Keys = .first, awaits: ValueKind? = nil,
        subcommands: [ByteString: Int] = [:], run: @escaping @Sendable (Interpreter) throws -> Void
    ) {
        self.name = name
        self.arity = arity
        self.flags = flags
        self.keys = keys
        self.awaits = awaits
        self.run = run
        self.subcommands = subcommands
    }

    /// Describes a command that only a node answers.
    package convenience init(atNode name: String, _ arity: Int, subcommands: [ByteString: Int] = [:]) {
        self.init(name, arity, [.atNode, .noScript], keys: .none, subcommands: subcommands) { _ in }
    }

    /// The commands that a shard runs.
    package static let all = [
        strings, bitmaps, generic, hashes, lists, sets, sortedSets, locations, streams, consumerGroups, scripting,
        dumps,
    ]
    .flatMap(\.self)

    /// True if the command can travel to a shard together with the commands around it.
    package var joinsPipelines: Bool {
        awaits == nil && subcommands.isEmpty && !flags.contains(.atNode) && !flags.contains(.allKeys)
    }

    /// True for `EVAL`, `FCALL` and their relatives.
    package var runsScript: Bool { flags.includeScripts }

    /// True if the command sees all slots at one moment.
    package var holdsAllSlots: Bool { flags.contains(.allKeys) && !flags.contains(.samples) }

    /// True if the command uses no state but that of ``keys(in:)``.
    var declaresAllKeys: Bool { !flags.contains(.allKeys) && !flags.contains(.undeclaredKeys) }

    /// True if the command needs only the entries of its keys, and leaves nothing but its reply and its changes of them.
    package var usesOnlyItsEntries: Bool { declaresAllKeys && !flags.contains(.noScript) }

    /// True if the node of the client can run the command on copies of its entries.
    package var isPlainRead: Bool { usesOnlyItsEntries && !flags.contains(.write) && joinsPipelines }

    /// Returns the name together with that of a subcommand, as in `client|kill`.
    package func fullName(in words: [ByteString]) -> String {
        subcommands.isEmpty || words.count < 2 ? name : "\(name)|\(words[1].excerpt.lowercased())"
    }

    /// Returns the database that the command selects; nil unless the command is a valid `SELECT`.
    package func selectedDatabase(in words: [ByteString]) -> Int? {
        var arguments = Arguments(words)
        // The command gets its error when it runs.
        return name == "select" ? try? arguments.database() : nil
    }

    /// Throws unless the command has a number of words that it can have, and a subcommand that it knows.
    package func checkArity(of words: [ByteString]) throws(CommandError) {
        func fits(_ arity: Int) -> Bool { arity < 0 ? words.count >= -arity : words.count == arity }
        guard fits(arity) else { throw .arity(of: name) }
        guard !subcommands.isEmpty, words.count > 1 else { return }
        guard let arity = subcommands[words[1].uppercased] else {
            throw CommandError("unknown subcommand '\(words[1].excerpt)'. Try \(name.uppercased()) HELP.")
        }
        guard fits(arity) else { throw .arity(of: fullName(in: words)) }
    }

    /// Returns the keys among the words of the command, which must have its arity. A malformed command may have none.
    package func keys(in arguments: [ByteString]) -> [ByteString] {
        switch keys {
        case .none: return []
        case .range(let first, let last, let step):
            let end = min(last < 0 ? arguments.count + last : last, arguments.count - 1)
            return stride(from: first, through: end, by: step).map { arguments[$0] }
        case .counted(let index, let hasDestination):
            let counted = arguments[(index + 1)...].prefix(max(0, arguments[index].integer ?? 0))
            return (hasDestination ? [arguments[1]] : []) + counted
        case .found(let find): return find(arguments)
        }
    }

    /// Returns whether all of ``keys(in:)`` meet a condition. The usual single key needs no array.
    func allKeys(in arguments: [ByteString], satisfy condition: (ByteString) -> Bool) -> Bool {
        if case .range(1, 1, _) = keys, arguments.count > 1 { return condition(arguments[1]) }
        return keys(in: arguments).allSatisfy(condition)
    }

    /// Returns the keys for which a blocking command waits. A command that moves an element does not wait for its destination.
    package func awaitedKeys(in arguments: [ByteString]) -> [ByteString] {
        if case .range(1, 2, _) = keys { [arguments[1]] } else { keys(in: arguments) }
    }

    /// Returns the group for which a command reads; nil unless the command is a valid `XREADGROUP`.
    package func consumerGroup(in words: [ByteString]) -> ByteString? {
        // A malformed command gets its error when it runs.
        awaits == .stream ? (try? StreamRead(words))?.reader?.group : nil
    }

    /// Returns the positions that decide in which shard the command runs.
    package func positions(in arguments: [ByteString]) -> [KeyPosition] {
        guard name == "scan" else { return keys(in: arguments).map(\.keyPosition) }
        // A malformed command gets its error when it runs.
        return [KeyPosition(rawValue: (try? ScanCursor.digest(of: arguments[1])) ?? 0)]
    }
}

extension KeyPosition {
    /// The first position of each slot. A call that names them all can use every key.
    package static let ofAllSlots = (0..<slotCount).map(KeyPosition.init(firstIn:))
}

/// Finds commands by their names, in any case.
package struct CommandTable: Sendable {
    /// A length that no command's name reaches. A longer word is refused without being copied or hashed.
    private static let nameBytesMax = 32

    private let commands: [ByteString: Command]
    /// The last result. Most clients repeat their commands, and a comparison is cheaper than a hash.
    private var last: (name: ByteString, command: Command?) = ("", nil)

    package init(_ commands: [Command]) {
        self.commands = Dictionary(commands.map { (ByteString($0.name).uppercased, $0) }) { $1 }
    }

    /// Returns the command of some words, which must not be empty, and checks their number.
    package mutating func command(of arguments: [ByteString]) throws(CommandError) -> Command {
        guard let command = command(named: arguments[0]) else {
            // As in Valkey, the error quotes at most 128 characters of the arguments.
            let start = arguments.dropFirst().prefix(8).map { "'\($0.excerpt)' " }.joined().prefix(128)
            throw CommandError("unknown command '\(arguments[0].excerpt)', with args beginning with: \(start)")
        }
        try command.checkArity(of: arguments)
        return command
    }

    package mutating func command(named name: ByteString) -> Command? {
        guard name.count <= Self.nameBytesMax else { return nil }
        if name != last.name { last = (name, commands[name.uppercased]) }
        return last.command
    }
}
