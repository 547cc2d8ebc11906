import LockstepShards
import LockstepStore

/// Commands that a client has sent together, and that travel as one request. They share their syncs that way.
///
/// A transaction is in a pipeline whole or not at all.
@RedisLoop
struct Pipeline {
    /// The most commands, so that other clients get their turn.
    private static let commandsMax = 512
    /// The size after which a pipeline gets no further command.
    private static let bytesMax = 128 << 10

    /// The first commands that were added.
    private struct Prefix {
        var count = 0
        var flags: Command.Flags = []
        /// The shard of the last command that has keys.
        var shard: Int?
        var hasSeveralShards = false
        var hasReads = false
        /// The number of updates that would follow each other if the commands went to one shard at a time.
        var updates = 0
        /// True if a command has written since the shard has last changed.
        var isInUpdate = false

        /// Returns true if one transaction is faster than ``updates``. It takes about as long as an update for each of its rounds,
        /// for each shard, and for every 16 commands.
        func paysForTransaction(among shards: Int) -> Bool {
            let rounds = 4
            let commandsPerUpdate = 16
            return updates >= rounds + shards + count / commandsPerUpdate
        }
    }

    private(set) var commands: [[ByteString]] = []
    /// The ``Command`` of each of the commands.
    private(set) var kinds: [Command] = []
    /// The place and the database of each `SELECT`.
    private var selections: [(index: Int, database: Int)] = []
    private var added = Prefix()
    /// The longest prefix that ends outside a transaction, and the longest such prefix within one shard.
    private var whole = Prefix()
    private var inOneShard = Prefix()
    /// The longest such prefix that does not end with a read. The node answers the reads after it without any log.
    private var beforeLastReads = Prefix()
    private var bytes = 0
    private var isInTransaction = false
    private var takesTransactions: Bool
    /// False for a subscriber, whose own message must follow the reply.
    private let takesPublications: Bool
    /// False after a command whose values might have to pass through the logs.
    private var mayChangeShard: Bool
    /// False if the replies of reads have just been too long for a request of several shards.
    private let takesReadsAlong: Bool

    var flags: Command.Flags { whole.flags }

    var hasReads: Bool { whole.hasReads }

    /// The shard of all keys; nil if they are in several shards.
    var shard: Int? { whole.hasSeveralShards ? nil : whole.shard ?? 0 }

    /// Takes a session's next commands, of which `first` has been taken already. Returns nil if `first` has to run by itself.
    init?(beginningWith first: [ByteString], of session: Session) {
        let connection = session.connection
        let dispatcher = session.server.dispatcher
        takesTransactions = session.watched.isEmpty
        mayChangeShard = dispatcher.hasFewWriters && session.separateCount == 0
        takesReadsAlong = session.unmixedCount == 0
        takesPublications = session.subscriber.topics.isEmpty
        var next: [ByteString]? = first
        while let words = next {
            commands.append(words)
            bytes += words.byteCount
            // A malformed command gets its error in its turn.
            guard commands.count == 1 || bytes < Self.bytesMax, let command = try? session.table.command(of: words),
                session.mayRun(command, words), add(command, words, dispatcher), commands.count < Self.commandsMax
            else { break }
            next = connection.availableCommand()
        }
        if whole.hasSeveralShards {
            let isShared = beforeLastReads.paysForTransaction(among: dispatcher.activeShards.count)
            if !isShared { session.separateCount = beforeLastReads.count }
            whole = isShared ? beforeLastReads : inOneShard
        }
        if whole.count < commands.count {
            connection.putBack(commands[max(1, whole.count)...])
            commands.removeLast(commands.count - whole.count)
        }
        if commands.isEmpty { return nil }
    }

    /// Notes the last of ``commands``. Returns false if the pipeline must end before that command.
    private mutating func add(_ command: Command, _ words: [ByteString], _ dispatcher: Dispatcher) -> Bool {
        guard takesPublications || !command.flags.contains(.publishes) else { return false }
        guard command.joinsPipelines ? addKeys(of: command, words, dispatcher) : addNodeCommand(command, words) else {
            return false
        }
        added.count += 1
        kinds.append(command)
        added.flags.formUnion(command.flags)
        if !isInTransaction { whole = added }
        if !command.isPlainRead { beforeLastReads = whole }
        if !whole.hasSeveralShards { inOneShard = whole }
        return true
    }

    private mutating func addKeys(of command: Command, _ words: [ByteString], _ dispatcher: Dispatcher) -> Bool {
        if !command.usesOnlyItsEntries, command.name == "watch" {
            if isInTransaction { return false }
            takesTransactions = false
        }
        guard dispatcher.hasSeveralShards else { return true }
        let positions = command.positions(in: words)
        guard case .shard(let shard) = dispatcher.route(for: positions) else { return false }
        if command.isPlainRead { added.hasReads = true }
        let hasOneEntry = command.usesOnlyItsEntries && positions.count == 1
        let isUnwantedRead = command.isPlainRead && !(takesReadsAlong && added.updates > 0)
        if !hasOneEntry || isUnwantedRead { mayChangeShard = false }
        if let last = exchange(&added.shard, with: shard), last != shard {
            added.hasSeveralShards = true
            added.isInUpdate = false
        }
        if command.flags.contains(.write), !exchange(&added.isInUpdate, with: true) { added.updates += 1 }
        return !added.hasSeveralShards || mayChangeShard
    }

    private mutating func addNodeCommand(_ command: Command, _ words: [ByteString]) -> Bool {
        // By themselves, `SELECT` and `PUBLISH` need no shard.
        let followsWrite = added.flags.contains(.write)
        switch command.name {
        case "multi" where takesTransactions && !isInTransaction, "exec" where isInTransaction:
            isInTransaction.toggle()
            commands[added.count] = isInTransaction ? CommandList.multi : CommandList.exec
        case "publish", "spublish": return followsWrite
        default:
            guard followsWrite, !isInTransaction, let database = command.selectedDatabase(in: words) else {
                return false
            }
            selections.append((added.count, database))
        }
        return true
    }

    /// Returns the database after the first commands; nil if none of them is a `SELECT`.
    func database(after count: Int) -> Int? { selections.last { $0.index < count }?.database }

    /// Writes the replies for a request that has failed. The commands that only the node has to run succeed.
    func reply(with error: CommandError, to reply: inout Reply) {
        var isQueueing = false
        for (index, words) in commands.enumerated() {
            if words == CommandList.exec { isQueueing = false }
            if isQueueing {
                reply.status("QUEUED")
            } else if words == CommandList.multi || selections.contains(where: { $0.index == index }) {
                isQueueing = words == CommandList.multi
                reply.ok()
            } else {
                reply.error(error)
            }
        }
    }
}
