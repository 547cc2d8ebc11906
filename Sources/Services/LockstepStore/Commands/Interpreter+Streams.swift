import LockstepShards

extension Command {
    static let streams = [
        Command("xadd", -5, .grow) { try $0.addEntry() },
        Command("xtrim", -4, .write) { try $0.trimStream() },
        Command("xdel", -3, .write) { try $0.deleteEntries() },
        Command("xsetid", -3, .write) { try $0.setLastID() },
        Command("xlen", 2) {
            try $0.reply.integer($0.keys.container($0.arguments.next(), Stream.self)?.entries.count ?? 0)
        },
        Command("xrange", -4) { try $0.getEntries(isReversed: false) },
        Command("xrevrange", -4) { try $0.getEntries(isReversed: true) },
        Command("xread", -4, keys: .found(StreamRead.keys), awaits: .stream) { try $0.readStreams() },
    ]
}

extension StreamID {
    private static let invalid = CommandError("Invalid stream ID specified as stream command argument")

    /// Reads `time-sequence`, or a time alone.
    init(_ text: ByteString, sequence missing: UInt64 = 0) throws(CommandError) {
        let parts = text.excerpt.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        guard text.count < 128, let time = UInt64(parts[0]), let sequence = parts.count > 1 ? UInt64(parts[1]) : missing
        else {
            throw Self.invalid
        }
        self.init(time: time, sequence: sequence)
    }

    /// Reads an end of a range, which may also be `-` or `+`, or be open, as in `(5-1`.
    init(bound text: ByteString, isEnd: Bool) throws(CommandError) {
        guard text.count > 1, text.first == UInt8(ascii: "(") else {
            self = text == "-" ? .min : text == "+" ? .max : try StreamID(text, sequence: isEnd ? .max : 0)
            return
        }
        let id = try StreamID(text.part(1..<text.count), sequence: isEnd ? .max : 0)
        guard let inner = isEnd ? id.predecessor : id.successor else {
            throw CommandError("invalid \(isEnd ? "end" : "start") ID for the interval")
        }
        self = inner
    }
}

/// The options with which `XADD` and `XTRIM` shorten a stream.
private struct Trimming {
    /// An approximate trim removes multiples of this number of entries, as Redis does with its default nodes.
    private static let block = 100

    /// The most entries that an approximate trim removes without `LIMIT`, as in Redis.
    private static let defaultLimit = 100 * block

    /// The argument of `MAXLEN`.
    private var length: Int?
    /// The argument of `MINID`.
    private var firstID: StreamID?
    /// The argument of `LIMIT`, where 0 means no limit.
    private var limit: Int?
    private var isApproximate = false

    var isStated: Bool { length != nil || firstID != nil }

    /// Reads one option; returns false, and reads nothing, at any other argument.
    mutating func read(from arguments: inout Arguments) throws -> Bool {
        guard arguments.count > 1 else { return false }
        if arguments.accept("LIMIT") {
            limit = try arguments.integer()
            if let limit, limit < 0 { throw CommandError("The LIMIT argument must be >= 0.") }
            return true
        }
        let isByLength = arguments.accept("MAXLEN")
        guard isByLength || arguments.accept("MINID") else { return false }
        guard !isStated else {
            throw CommandError("syntax error, MAXLEN and MINID options at the same time are not compatible")
        }
        isApproximate = arguments.count > 1 && !arguments.accept("=") && arguments.accept("~")
        if isByLength { length = try arguments.integer() } else { firstID = try StreamID(arguments.next()) }
        if let length, length < 0 { throw CommandError("The MAXLEN argument must be >= 0.") }
        return true
    }

    /// - Parameter isFromPrimary: True for a replication stream, which has `=` in place of `~`, and keeps the limit.
    func check(isFromPrimary: Bool) throws(CommandError) {
        if let limit, limit > 0, !isStated {
            throw CommandError("syntax error, LIMIT cannot be used without specifying a trimming strategy")
        }
        if limit != nil, !isApproximate, !isFromPrimary {
            throw CommandError("syntax error, LIMIT cannot be used without the special ~ option")
        }
    }

    /// Returns the number of removed entries.
    @discardableResult
    func apply(to stream: inout Stream) -> Int {
        var count = length.map { max(0, stream.entries.count - $0) } ?? firstID.map(stream.entries.rank(of:)) ?? 0
        if isApproximate {
            if limit != 0 { count = min(count, limit ?? Self.defaultLimit) }
            if count < stream.entries.count { count -= count % Self.block }
        }
        stream.entries.drop(count, atHead: true)
        return count
    }
}

/// The arguments of `XREAD` and `XREADGROUP`.
struct StreamRead {
    var count = Int.max
    var blocks = false
    var timeout: Int?
    var reader: (group: ByteString, consumer: ByteString)?
    var skipsAcknowledgment = false
    let keys: ArraySlice<ByteString>
    let ids: ArraySlice<ByteString>

    init(_ words: [ByteString]) throws(CommandError) {
        let name = words[0].description.lowercased()
        let isOfGroup = words[0].count > 5
        var arguments = Arguments(words)
        while arguments.count < 2 || !arguments.accept("STREAMS") {
            switch arguments.option() {
            case "COUNT":
                let stated = try arguments.integer()
                count = stated > 0 ? stated : .max
            case "BLOCK":
                let stated = try arguments.integer(or: CommandError("timeout is not an integer or out of range"))
                guard stated >= 0 else { throw CommandError("timeout is negative") }
                blocks = true
                timeout = stated == 0 ? nil : stated
            case "GROUP" where isOfGroup: reader = (try arguments.next(), try arguments.next())
            case "NOACK" where isOfGroup: skipsAcknowledgment = true
            case let option? where option == "NOACK" || option == "GROUP" && arguments.count > 1:
                throw CommandError("The \(option) option is only supported by XREADGROUP. You called XREAD instead.")
            default: throw .syntax
            }
        }
        guard arguments.count.isMultiple(of: 2) else {
            throw CommandError(
                "Unbalanced '\(name)' list of streams: for each stream key an ID or '\(isOfGroup ? ">" : "$")' must be specified."
            )
        }
        guard !isOfGroup || reader != nil else { throw CommandError("Missing GROUP option for XREADGROUP") }
        keys = try arguments.next(arguments.count / 2)
        ids = arguments.rest()
    }

    /// Returns no keys for a malformed command, which gets its error when it runs.
    @Sendable static func keys(in words: [ByteString]) -> [ByteString] { Array((try? StreamRead(words))?.keys ?? []) }
}

extension Interpreter {
    /// An entry of a stream, whose fields are nil if it was deleted.
    typealias StreamEntry = (key: StreamID, value: StreamFields?)

    func reply(entry: StreamEntry?) {
        guard let entry else { return reply.null() }
        reply.array(2)
        reply.string(entry.key.text)
        if let fields = entry.value { reply.strings(fields) } else { reply.nullArray() }
    }

    func reply(entries: some Collection<(key: StreamID, value: StreamFields)>) {
        reply.array(entries.count)
        for (id, fields) in entries { reply(entry: (id, fields)) }
    }

    /// Writes the entries that were read from some streams.
    func reply(streams: [(key: ByteString, entries: [StreamEntry])]) {
        if reply.usesRESP3 { reply.map(streams.count) } else { reply.array(streams.count) }
        for (key, entries) in streams {
            if !reply.usesRESP3 { reply.array(2) }
            reply.string(key)
            reply.array(entries.count)
            for entry in entries { reply(entry: entry) }
        }
    }

    /// The number of a producer's latest `IDMP` tokens that a stream remembers.
    private static let receiptsMax = 100

    fileprivate func addEntry() throws {
        let key = try arguments.next()
        var trimming = Trimming()
        var creates = true
        var identity = nil as (producer: ByteString, token: ByteString)?
        while true {
            if arguments.accept("NOMKSTREAM") {
                creates = false
            } else if arguments.accept("IDMP") {
                identity = (try arguments.next(), try arguments.next())
            } else if try !trimming.read(from: &arguments) {
                break
            }
        }
        guard !arguments.isEmpty else { throw CommandError.arity(of: "xadd") }
        let text = try arguments.next()
        let fields = Array(arguments.rest())
        let lacksSequence = text.count > 2 && text.suffix(2).elementsEqual("-*".utf8)
        let stated = text == "*" ? nil : try StreamID(lacksSequence ? ByteString(text.bytes.dropLast() + [48]) : text)
        try trimming.check(isFromPrimary: request.importer != nil)
        guard !fields.isEmpty, fields.count.isMultiple(of: 2) else { throw CommandError.arity(of: "xadd") }
        guard lacksSequence || stated != .min else {
            throw CommandError("The ID specified in XADD must be greater than 0-0")
        }
        guard try creates || keys.container(key, Stream.self) != nil else { return reply.null() }
        var trimmedCount = 0
        try keys.change(key, Stream.self) { stream in
            if let identity,
                let receipt = stream.receipts[identity.producer]?.first(where: { $0.token == identity.token })
            {
                return reply.string(receipt.id.text)
            }
            guard let next = stream.lastID.successor else {
                throw CommandError("The stream has exhausted the last possible ID, unable to add more items")
            }
            var id = stated ?? max(next, StreamID(time: UInt64(clamping: keys.now), sequence: 0))
            if lacksSequence, id.time == next.time, id.time == stream.lastID.time { id = next }
            guard id >= next else {
                throw CommandError("The ID specified in XADD is equal or smaller than the target stream top item")
            }
            stream.addedCount += 1
            stream.entries.push((id, fields), atHead: false)
            stream.lastID = id
            if let (producer, token) = identity {
                stream.receipts[producer] =
                    stream.receipts[producer, default: []].suffix(Self.receiptsMax - 1) + [.init(token: token, id: id)]
            }
            trimmedCount = trimming.apply(to: &stream)
            reply.string(id.text)
        }
        guard keys.isNotifying, trimmedCount > 0 else { return }
        keys.notifyChanges(by: "xadd", arguments.all)
        keys.notify(("xtrim", "t"), of: Key(key, in: keys.database))
    }

    fileprivate func trimStream() throws {
        let key = try arguments.next()
        var trimming = Trimming()
        while try trimming.read(from: &arguments) {}
        try arguments.finish()
        try trimming.check(isFromPrimary: request.importer != nil)
        guard trimming.isStated else {
            throw CommandError("syntax error, XTRIM must be called with a trimming strategy")
        }
        reply.integer(try keys.change(key, Stream.self) { trimming.apply(to: &$0) })
    }

    fileprivate func deleteEntries() throws {
        let key = try arguments.next()
        guard try keys.container(key, Stream.self) != nil else { return reply.integer(0) }
        let ids = try arguments.rest().map { try StreamID($0) }
        try keys.change(key, Stream.self) { stream in
            let deleted = ids.filter { stream.entries.remove($0) }
            stream.greatestDeletedID = deleted.reduce(stream.greatestDeletedID, max)
            reply.integer(deleted.count)
        }
    }

    /// The greatest count of entries that a command may state, so that later additions cannot overflow.
    static let statedCountMax = 1 << 62

    fileprivate func setLastID() throws {
        let key = try arguments.next()
        let id = try StreamID(arguments.next())
        var addedCount: Int?
        var deletedID: StreamID?
        while !arguments.isEmpty {
            if try arguments.choice("ENTRIESADDED", "MAXDELETEDID") {
                addedCount = min(try arguments.integer(), Self.statedCountMax)
            } else {
                deletedID = try StreamID(arguments.next())
            }
            if let addedCount, addedCount < 0 { throw CommandError("entries_added must be positive") }
            if let deletedID, deletedID > id {
                throw CommandError("The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
            }
        }
        guard try keys.entry(key) != nil else { throw CommandError.noSuchKey }
        try keys.change(key, Stream.self) { stream in
            guard id >= stream.greatestDeletedID else {
                throw CommandError("The ID specified in XSETID is smaller than current max_deleted_entry_id")
            }
            if let topID = stream.entries.last?.key, id < topID {
                throw CommandError("The ID specified in XSETID is smaller than the target stream top item")
            }
            if let addedCount, addedCount < stream.entries.count {
                throw CommandError("The entries_added specified in XSETID is smaller than the target stream length")
            }
            stream.addedCount = addedCount ?? stream.addedCount
            stream.lastID = id
            if let deletedID, deletedID != .min { stream.greatestDeletedID = deletedID }
        }
        reply.ok()
    }

    fileprivate func getEntries(isReversed: Bool) throws {
        let key = try arguments.next()
        let first = try arguments.next()
        let second = try arguments.next()
        let start = try StreamID(bound: isReversed ? second : first, isEnd: false)
        let end = try StreamID(bound: isReversed ? first : second, isEnd: true)
        var count = Int.max
        while arguments.accept("COUNT") { count = max(0, try arguments.integer()) }
        try arguments.finish()
        guard let entries = try keys.container(key, Stream.self)?.entries.range(start, through: end) else {
            return reply.array(0)
        }
        guard count > 0 else { return reply.nullArray() }
        count = min(count, entries.count)
        if isReversed {
            reply(entries: entries.suffix(count).reversed())
        } else {
            reply(entries: entries.prefix(count))
        }
    }

    fileprivate func readStreams() throws {
        let read = try StreamRead(arguments.all)
        var found = [(key: ByteString, entries: [StreamEntry])]()
        var resolved = [ByteString]()
        var pageBytes = 0
        for (key, text) in zip(read.keys, read.ids) {
            let stream = try firstPresent([key], Stream.self).flatMap { try keys.container($0) } ?? Stream()
            let last: StreamID =
                switch text {
                case "$": stream.lastID
                case "+": stream.entries.last?.key.predecessor ?? stream.lastID
                case ">":
                    throw CommandError(
                        "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
                    )
                default: try StreamID(text)
                }
            resolved.append(last.text)
            let entries = stream.entries[stream.entries.index(above: last)...].prefix(read.count)
            pageBytes += stream.entries.pageBytes(in: entries.startIndex..<entries.endIndex)
            try checkRoom(forPageBytes: pageBytes)
            if !entries.isEmpty { found.append((key, entries.map { ($0, $1) })) }
        }
        guard found.isEmpty else { return reply(streams: found) }
        guard read.blocks else { return reply.nullArray() }
        // The repeated command waits for entries after the present ones, not after those of its own time.
        try block(on: read.keys, for: read.timeout, as: arguments.all.dropLast(resolved.count) + resolved)
    }
}
