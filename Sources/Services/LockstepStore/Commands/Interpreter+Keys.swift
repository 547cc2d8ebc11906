@_spi(Services) import LockstepShards

extension Command {
    /// The commands for keys of any type.
    static let generic = [
        Command("del", -2, .write, keys: .all) { try $0.deleteKeys() },
        Command("unlink", -2, .write, keys: .all) { try $0.deleteKeys() },
        Command("exists", -2, keys: .all) { try $0.countKeys() },
        Command("touch", -2, keys: .all) { try $0.countKeys() },
        Command("type", 2) { try $0.reply.status($0.keys.entry($0.arguments.next())?.value.kind.rawValue ?? "none") },
        Command("rename", 3, .write, keys: .firstTwo) { try $0.rename(replacing: true) },
        Command("renamenx", 3, .write, keys: .firstTwo) { try $0.rename(replacing: false) },
        Command("copy", -3, .grow, keys: .firstTwo) { try $0.copy() },
        Command("move", 3, .write) { try $0.move() },
        Command("expire", -3, .write) { try $0.expire(.seconds) },
        Command("pexpire", -3, .write) { try $0.expire(.milliseconds) },
        Command("expireat", -3, .write) { try $0.expire(.unixSeconds) },
        Command("pexpireat", -3, .write) { try $0.expire(.unixMilliseconds) },
        Command("persist", 2, .write) { try $0.persist() },
        Command("ttl", 2) { try $0.readDeadline(.seconds) },
        Command("pttl", 2) { try $0.readDeadline(.milliseconds) },
        Command("expiretime", 2) { try $0.readDeadline(.unixSeconds) },
        Command("pexpiretime", 2) { try $0.readDeadline(.unixMilliseconds) },
        Command("watch", -2, .noScript, keys: .all) { try $0.watch() },
        Command("memory", -2, keys: .second, subcommands: ["USAGE": -3]) { try $0.memoryUsage() },
        Command("sort", -2, [.grow, .linear, .undeclaredKeys], keys: .found(SortOptions.keys)) {
            try $0.sort(mayStore: true)
        },
        Command("sort_ro", -2, [.linear, .undeclaredKeys]) { try $0.sort(mayStore: false) },
        Command("scan", -2, .undeclaredKeys, keys: .none) { try $0.scanKeys() },
        Command("keys", 2, .allKeys, keys: .none) { try $0.listKeys() },
        Command("randomkey", 1, .samples, keys: .none) { try $0.randomKey() },
        Command("dbsize", 1, .allKeys, keys: .none) { try $0.countAllKeys() },
        Command("flushdb", -1, [.write, .allKeys], keys: .none) { try $0.flush([$0.keys.database]) },
        Command("flushall", -1, [.write, .allKeys], keys: .none) { try $0.flush(Array(0..<Key.databaseCount)) },
        Command("swapdb", 3, [.write, .undeclaredKeys], keys: .none) { try $0.swapDatabases() },
        Command("info", -1, [.samples, .atNode, .noScript], keys: .none) { try $0.describeDatabases() },
    ]
}

/// The conditions under which a command sets a deadline.
struct DeadlineCondition {
    private var options: Set<ByteString> = []

    /// Returns false unless the option is `NX`, `XX`, `GT` or `LT`.
    mutating func add(_ option: ByteString) -> Bool {
        guard ["NX", "XX", "GT", "LT"].contains(option) else { return false }
        options.insert(option)
        return true
    }

    func check() throws(CommandError) {
        if options.contains("NX"), options.count > 1 {
            throw CommandError("NX and XX, GT or LT options at the same time are not compatible")
        }
        if options.isSuperset(of: ["GT", "LT"]) {
            throw CommandError("GT and LT options at the same time are not compatible")
        }
    }

    func allows(_ deadline: Int, inPlaceOf former: Int?) -> Bool {
        options.allSatisfy { option in
            guard let former else { return option == "NX" || option == "LT" }
            return option == "XX" || option == "GT" && deadline > former || option == "LT" && deadline < former
        }
    }
}

/// The options of `SCAN` and its relatives.
struct ScanOptions {
    let start: UInt64
    var count = 10
    var kind: ValueKind?
    var omitsValues = false
    private var pattern: Glob?

    /// - Parameter extra: The option that only this command has: `TYPE`, `NOVALUES` or `NOSCORES`.
    init(_ arguments: inout Arguments, extra: ByteString?) throws {
        start = try ScanCursor.digest(of: arguments.next())
        while let option = arguments.option() {
            switch option {
            case "MATCH": pattern = Glob(try arguments.next())
            case "COUNT":
                count = try arguments.integer()
                guard count > 0 else { throw CommandError.syntax }
            case "TYPE" where option == extra:
                let name = try arguments.next().excerpt
                kind =
                    try ValueKind(rawValue: name.lowercased()) ?? CommandError("unknown type name '\(name)'").thrown()
            case extra: omitsValues = true
            case "NOVALUES": throw CommandError("NOVALUES option can only be used in HSCAN")
            case "NOSCORES": throw CommandError("NOSCORES option can only be used in ZSCAN")
            default: throw CommandError.syntax
            }
        }
    }

    func matches(_ name: ByteString) -> Bool { pattern?.matches(name) ?? true }
}

extension Interpreter {
    fileprivate func deleteKeys() throws { reply.integer(try arguments.rest().count { try keys.remove($0) }) }

    fileprivate func countKeys() throws { reply.integer(try arguments.rest().count { try keys.entry($0) != nil }) }

    /// Copies an entry with its deadline. Returns false if the destination exists and must stay.
    private func copy(_ entry: Entry, to key: ByteString, in database: Int, replacing: Bool) throws -> Bool {
        try keys.inDatabase(database) {
            guard try replacing || keys.entry(key) == nil else { return false }
            try keys.set(key, to: entry.value, deadline: entry.deadline == 0 ? nil : entry.deadline)
            return true
        }
    }

    fileprivate func rename(replacing: Bool) throws {
        let source = try arguments.next()
        let destination = try arguments.next()
        guard let entry = try keys.entry(source) else { throw CommandError.noSuchKey }
        let isMoved = try source != destination && copy(entry, to: destination, in: keys.database, replacing: replacing)
        if isMoved { try keys.remove(source) }
        if replacing { reply.ok() } else { reply.flag(isMoved) }
    }

    private static let sameObjects = CommandError("source and destination objects are the same")

    fileprivate func copy() throws {
        let source = try arguments.next()
        let destination = try arguments.next()
        var database = keys.database
        var replacing = false
        while !arguments.isEmpty {
            if try arguments.choice("DB", "REPLACE") { database = try arguments.database() } else { replacing = true }
        }
        guard source != destination || database != keys.database else { throw Self.sameObjects }
        guard var entry = try keys.entry(source) else { return reply.flag(false) }
        // Copies that shared their memory would pass the memory limit, and would not fit into the node after a restart.
        let bytes = try WireWriter.bytes(of: entry.value)
        let pages = entry.value.pageSource
        pages?.isCopied = true
        entry.value = try WireReader.value(in: bytes)
        entry.value.pageSource = pages
        keys.work += bytes.count + (entry.value.kind == .string ? 0 : 100 * entry.value.count)
        reply.flag(try copy(entry, to: destination, in: database, replacing: replacing))
    }

    fileprivate func move() throws {
        let key = try arguments.next()
        let database = try arguments.database()
        guard database != keys.database else { throw Self.sameObjects }
        reply.flag(
            try keys.entry(key).map { try copy($0, to: key, in: database, replacing: false) && keys.remove(key) }
                ?? false)
    }

    fileprivate func watch() throws {
        let watched = try arguments.rest().map { try keys.watch($0) }
        response.watched = (response.watched ?? []) + watched
        reply.ok()
    }

    /// Replies with an estimate: the bytes of the key and its value, from a sample of a container's elements.
    fileprivate func memoryUsage() throws {
        _ = try arguments.next()
        let key = try arguments.next()
        if arguments.accept("SAMPLES") { _ = try arguments.integer(atLeast: 0, or: .syntax) }
        try arguments.finish()
        guard let value = try keys.entry(key)?.value else { return reply.null() }
        reply.integer(key.count + value.estimatedBytes())
    }

    // MARK: - Deadlines

    fileprivate func expire(_ form: DeadlineForm) throws {
        let key = try arguments.next()
        let time = try arguments.next()
        var condition = DeadlineCondition()
        for option in arguments.rest() where !condition.add(option.uppercased) {
            throw CommandError("Unsupported option \(option.excerpt)")
        }
        try condition.check()
        let deadline = try deadline(time, form, atLeast: .min)
        guard let entry = try keys.entry(key),
            condition.allows(deadline, inPlaceOf: entry.deadline == 0 ? nil : entry.deadline)
        else { return reply.flag(false) }
        try keys.set(key, to: entry.value, deadline: deadline)
        reply.flag(true)
    }

    fileprivate func persist() throws {
        let key = try arguments.next()
        guard let entry = try keys.entry(key), entry.deadline != 0 else { return reply.flag(false) }
        try keys.set(key, to: entry.value)
        reply.flag(true)
    }

    fileprivate func readDeadline(_ form: DeadlineForm) throws {
        guard let deadline = try keys.entry(arguments.next())?.deadline else { return reply.integer(-2) }
        reply.integer(deadline == 0 ? -1 : form.number(deadline, now: keys.now))
    }

    // MARK: - All keys

    fileprivate func scanKeys() throws {
        let options = try ScanOptions(&arguments, extra: "TYPE")
        if isNested { try checkHasAllKeys() }
        var found: [ByteString] = []
        let next = keys.scan(from: KeyPosition(rawValue: options.start), local, while: { $0 < options.count }) {
            name, entry in
            let hasWantedKind = options.kind == nil || options.kind == entry.value.kind
            if options.matches(name), hasWantedKind { found.append(name) }
        }
        reply.array(2)
        reply.string(ScanCursor.text(of: next?.rawValue))
        reply.strings(found)
    }

    /// Replies to a scan of a container. Like Redis, it returns a small container whole, in the order of `small`.
    func scan<Element>(
        _ map: CompactMap<Element>, _ options: ScanOptions, small: () -> [ByteString],
        value: ((Element) -> ByteString)? = nil
    ) {
        // Like Redis with its compact encodings, the first call returns a small container whole.
        let isSmall = map.count <= 128
        var names = isSmall ? small() : []
        var next: UInt64?
        if !isSmall {
            let tree = map.unpacked
            let rest = tree.ranks(ofDigests: options.start ... .max).lazy.map(tree.entry).map {
                (digest: $0.digest, element: $0.key)
            }
            next = ScanCursor.walk(rest, while: { $0 < options.count }) { names.append($0) }
        }
        keys.work += 20 * names.count
        let value = options.omitsValues ? nil : value
        reply.array(2)
        reply.string(ScanCursor.text(of: next))
        reply.strings(names.filter(options.matches).flatMap { [$0, value.flatMap(map[$0].map)].compactMap(\.self) })
    }

    fileprivate func listKeys() throws {
        let pattern = Glob(try arguments.next())
        let entries = try heldSlots().ranges.lazy.map(keys.indices(in:)).flatMap(keys.entries(at:))
        var names: [ByteString] = []
        for (name, entry) in entries where keys.isLive(entry) && pattern.matches(name) { names.append(name) }
        reply.strings(names)
    }

    fileprivate func countAllKeys() throws {
        reply.integer(try heldSlots().ranges.reduce(0) { $0 + keys.indices(in: $1).count })
    }

    fileprivate func randomKey() throws {
        let slots = try sampledSlots()
        let indices = keys.indices(in: slots)
        guard !indices.isEmpty else { return reply.null() }
        let index = indices.lowerBound.advanced(by: randomNumber(below: indices.count))
        reply.string(keys.liveKey(near: index, in: slots, random: randomNumber(below:)))
    }

    fileprivate func swapDatabases() throws {
        guard arguments.all[1].integer != nil else { throw CommandError("invalid first DB index") }
        guard arguments.all[2].integer != nil else { throw CommandError("invalid second DB index") }
        let one = try arguments.database()
        let other = try arguments.database()
        // The order of the agenda is a setting, and only shard 0 changes those.
        guard local.containsAll, local.shardIndex == 0 else {
            throw CommandError.limit("SWAPDB needs a store with one shard. Use MOVE.")
        }
        if one != other { try keys.swapDatabases(one, other) }
        reply.ok()
    }

    fileprivate func flush(_ databases: [Int]) throws {
        if !arguments.isEmpty { _ = try arguments.choice("SYNC", "ASYNC") }
        try arguments.finish()
        let slots = try heldSlots()
        // The reply does not depend on the keys, so a rehearsal need not remove them.
        if splitSlots == nil || isCommitting { try keys.removeAll(of: databases, in: slots, local) }
        reply.ok()
    }

    /// Replies with three numbers for each database: its keys, its keys that expire, and the sum of their milliseconds to live. The
    /// last two are estimated from up to 256 keys. The node makes a section of `INFO` from them.
    fileprivate func describeDatabases() throws {
        let slots = try sampledSlots()
        let numbers = (0..<Key.databaseCount).flatMap { database in
            keys.inDatabase(database) {
                let entries = keys.indices(in: slots)
                // The first keys stand for all keys. A time to live counts up to two years, so that the sums cannot overflow.
                let sampled = 256
                let lifeMax = 1 << 36
                var sample: [Int] = []
                // On disk, each value has to be read.
                var bytesLeft = 1 << 20
                for (_, entry) in keys.entries(at: entries.prefix(sampled)) {
                    sample.append(entry.deadline)
                    bytesLeft -= entry.rowBytes ?? 0
                    if bytesLeft <= 0 { break }
                }
                let lives = sample.filter { $0 > keys.now }.map { min($0 - keys.now, lifeMax) }
                let estimate = { (sum: Int) in
                    Int(clamping: Int128(sum) * Int128(entries.count) / Int128(max(1, sample.count)))
                }
                return [entries.count, estimate(lives.count), estimate(lives.reduce(0, +))]
            }
        }
        reply.integers(numbers)
    }
}
