@_spi(Services) import LockstepShards

/// A request of several shards, as commands for each slot and the steps that make a response of their replies.
struct SplitRequest {
    /// The inputs with which a slot runs its commands, once for its report and once more after the decision.
    @Wire
    struct Header: Codable, Sendable {
        /// The request without its watched keys, and without its commands unless it has a command for all slots.
        var request: Request
        let seed: UInt64
        /// Nil for an update.
        let reading: Reading?
        /// True unless the request is a single command, which may block.
        let isNested: Bool
        /// The settings that concern the request. A slot may move to a shard that has no settings yet.
        let settings: Settings
        /// The time at which a shard has accepted an update, which is the time of its commands in all slots; nil for a query.
        let start: Timestamp?

        /// True if the commands could also run one by one.
        var isPipeline: Bool { isNested && request.watched == nil }

        /// The time in milliseconds from which ``start`` is too old for commands that use it. The request is then repeated.
        var startExpiry: Int { start.map { $0.milliseconds + SplitRequest.startAgeMax } ?? .max }
    }

    /// The making of one reply.
    @Wire
    enum Step: Codable, Sendable {
        /// A slot reports whether a watched key has its version.
        case watch(slot: Int)
        /// The reply is that of a slot's next command.
        case forward(slot: Int)
        case combine(Spread, slots: [Int])
        /// The reply joins those of all shards to a command for all keys.
        case gather
        /// The replies decide which pieces of a command run.
        case choose([ByteString])
        /// A command without keys runs at the decision.
        case run([ByteString])
        /// A transaction of a pipeline begins.
        case multi(commands: Int)
    }

    @Wire
    struct Rule: Codable, Sendable {
        var steps: [Step] = []
        /// The ``Response/count`` if the request runs.
        var count = 0
        /// True if a shard at its memory limit refuses a command of the request.
        var isOutOfMemory = false
    }

    /// The result of a slot's commands. A pipeline has hundreds of reports, so their fields have short names.
    @Wire
    struct Report: Codable, Sendable {
        /// The reply of each command; empty if the command blocks.
        var replies: [ByteString] = []
        /// The stop of each command that blocks.
        var stops: [Response.Stop]?
        var notices: [Notice]?
        /// The text of the error for a limit that the commands have met.
        var limit: String?
        var needsUpdate: Bool?
        /// The shard's time and its ``Keyspace/firstDue``, in milliseconds. Only the last report of a rehearsal has them.
        var time: Int?
        var firstDue: Int?

        private enum CodingKeys: String, CodingKey {
            case replies = "r"
            case stops = "s"
            case notices = "n"
            case limit = "l"
            case needsUpdate = "u"
            case time = "t"
            case firstDue = "d"
        }
    }

    /// The name of the piece that compares a key with a version.
    static let versionCheck: ByteString = "watched"
    /// The number of conflicts with expiring keys after which a request borrows its entries, so that it cannot starve.
    private static let conflictsMax = 3
    /// The milliseconds by which a wait may shorten a lifetime. Most lifetimes are given in seconds.
    private static let startAgeMax = 1000

    private(set) var rule = Rule()
    /// The commands of each slot. Each command has its database as its first word.
    private var commands: [Int: [[ByteString]]] = [:]
    private(set) var keys: [Key] = []
    private var database: Int
    /// The number of commands that use each slot, and the slots of the commands whose pieces depend on each other.
    private var users: [Int: Int] = [:]
    private var chosenSlots: Set<Int> = []

    /// True if the request is a command for all keys. The header has that command, so that 16,384 parts need not repeat it.
    private(set) var isForAllSlots = false

    var parts: SlotBytes { isForAllSlots ? Self.partsOfAllSlots : commands.mapValues { CommandList($0).bytes } }

    /// Each part has a byte, because an empty part does not run.
    private static let partsOfAllSlots = SlotBytes(uniqueKeysWithValues: (0..<KeyPosition.slotCount).map { ($0, [1]) })

    /// Returns a part of one command.
    static func part(_ words: [ByteString], in database: Int) -> [UInt8] {
        CommandList([[ByteString(database)] + words]).bytes
    }

    /// Returns nil if a command needs the values of several slots in one place.
    init?(_ request: Request, isAtMemoryLimit: Bool) {
        database = request.database
        if request.commandForAllSlots != nil {
            isForAllSlots = true
            rule = Rule(steps: [.gather], count: 1)
            return
        }
        guard request.scripts == nil, request.conflicts ?? 0 < Self.conflictsMax else { return nil }
        var table = Interpreter.table
        let all = Array(request.commands)
        let isAlone = request.watched == nil && all.count == 1
        rule.count = request.watched == nil ? all.count : 1
        for watched in request.watched ?? [] {
            let words = [Self.versionCheck, watched.key.name, ByteString(Int(watched.version))]
            rule.steps.append(.watch(slot: add((watched.key.name, words), in: watched.key.database)))
        }
        for (index, words) in all.enumerated() where words != CommandList.exec {
            if words == CommandList.multi {
                rule.steps.append(.multi(commands: all[(index + 1)...].prefix { $0 != CommandList.exec }.count))
                continue
            }
            // A malformed command gets its error when it runs with its entries.
            guard let command = try? table.command(of: words), let step = step(for: command, words, isAlone: isAlone)
            else { return nil }
            if case .choose = step, database != request.database { return nil }
            rule.steps.append(step)
            if isAtMemoryLimit, command.flags.contains(.grow) { rule.isOutOfMemory = true }
        }
        // A choice replaces whole parts, which would void the rehearsal of other commands in them.
        guard chosenSlots.allSatisfy({ users[$0] == 1 }) else { return nil }
        // A rehearsal would take the memory that is lacking.
        if rule.isOutOfMemory { commands = [:] }
    }

    private mutating func step(for command: Command, _ words: [ByteString], isAlone: Bool) -> Step? {
        guard command.usesOnlyItsEntries else { return nil }
        let keys = command.keys(in: words)
        guard let first = keys.first else {
            database = command.selectedDatabase(in: words) ?? database
            return .run(words)
        }
        self.keys += keys.map { Key($0, in: database) }
        let used = Set(keys.map(\.keyPosition.slot))
        for slot in used { users[slot, default: 0] += 1 }
        if used.count == 1 {
            return isAlone ? nil : .forward(slot: add((first, words), in: database))
        }
        guard let (spread, pieces) = Spread.of(command, words) else { return nil }
        if !spread.isUnconditional { chosenSlots.formUnion(used) }
        let slots = pieces.map { add($0, in: database) }
        return spread.isUnconditional ? .combine(spread, slots: slots) : .choose(words)
    }

    /// Adds a command to the part of its slot, and returns that slot.
    private mutating func add(_ piece: Spread.Piece, in database: Int) -> Int {
        let slot = piece.key.keyPosition.slot
        commands[slot, default: []].append([ByteString(database)] + piece.words)
        return slot
    }
}
