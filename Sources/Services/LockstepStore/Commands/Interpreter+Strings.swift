extension Command {
    static let strings = [
        Command("get", 2) { try $0.reply.string($0.keys.bytes($0.arguments.next())) },
        Command("set", -3, .grow) { try $0.set() },
        Command("setnx", 3, .grow) { try $0.setAll(ifAbsent: true) },
        Command("setex", 4, .grow) { try $0.setExpiring(.seconds) },
        Command("psetex", 4, .grow) { try $0.setExpiring(.milliseconds) },
        Command("getset", 3, .grow) { try $0.getAndSet() },
        Command("getdel", 2, .write) { try $0.getAndDelete() },
        Command("getex", -2, .write) { try $0.getAndExpire() },
        Command("delifeq", 3, .write) { try $0.delete($0.arguments.next(), ifEqualTo: $0.arguments.next()) },
        Command("delex", -2, .write) { try $0.deleteIf() },
        Command("mget", -2, keys: .all) { try $0.getAll() },
        Command("mset", -3, .grow, keys: .range(first: 1, last: -1, step: 2)) { try $0.setAll(ifAbsent: false) },
        Command("msetnx", -3, .grow, keys: .range(first: 1, last: -1, step: 2)) { try $0.setAll(ifAbsent: true) },
        Command("msetex", -4, .grow, keys: .found(countedPairKeys)) { try $0.setAllExpiring() },
        Command("strlen", 2) { try $0.reply.integer($0.keys.string($0.arguments.next())?.count ?? 0) },
        Command("append", 3, .grow) { try $0.append() },
        Command("setrange", 4, .grow) { try $0.setRange() },
        Command("getrange", 4) { try $0.getRange() },
        Command("substr", 4) { try $0.getRange() },
        Command("incr", 2, .grow) { try $0.increment($0.arguments.next(), by: 1) },
        Command("decr", 2, .grow) { try $0.increment($0.arguments.next(), by: -1) },
        Command("incrby", 3, .grow) { try $0.increment($0.arguments.next(), by: $0.arguments.integer()) },
        Command("decrby", 3, .grow) { try $0.decrement() },
        Command("incrbyfloat", 3, .grow) { try $0.incrementByFloat() },
        Command("lcs", -3, .linear, keys: .firstTwo) { try $0.longestCommonSubsequence() },
    ]

    @Sendable private static func countedPairKeys(in words: [ByteString]) -> [ByteString] {
        Array(words[2...].pairs.prefix(max(0, words[1].integer ?? 0)).map(\.0))
    }
}

/// The four ways in which commands state a deadline.
enum DeadlineForm {
    case seconds, milliseconds, unixSeconds, unixMilliseconds

    /// Returns nil unless the option is `EX`, `PX`, `EXAT` or `PXAT`.
    init?(option: ByteString) {
        switch option {
        case "EX": self = .seconds
        case "PX": self = .milliseconds
        case "EXAT": self = .unixSeconds
        case "PXAT": self = .unixMilliseconds
        default: return nil
        }
    }

    private var unit: Int { self == .seconds || self == .unixSeconds ? 1000 : 1 }
    private var isRelative: Bool { self == .seconds || self == .milliseconds }

    /// Returns the milliseconds since 1970 that a number stands for; nil if they overflow.
    func deadline(_ number: Int, now: Int) -> Int? {
        Int(exactly: Int128(number) * Int128(unit)).flatMap { Int(exactly: Int128($0) + Int128(isRelative ? now : 0)) }
    }

    /// Returns the number that stands for a deadline, rounded to the nearest.
    func number(_ deadline: Int, now: Int) -> Int {
        Int((Int128(deadline - (isRelative ? now : 0)) + Int128(unit / 2)) / Int128(unit))
    }
}

extension Interpreter {
    /// Returns the deadline that an argument states, whose number must be at least `least`.
    func deadline(_ argument: ByteString, _ form: DeadlineForm, atLeast least: Int = 1) throws(CommandError) -> Int {
        guard let number = argument.integer else { throw .notInteger }
        guard number >= least, let deadline = form.deadline(number, now: keys.now) else {
            throw CommandError("invalid expire time in '\(arguments.commandName)' command")
        }
        return deadline
    }

    fileprivate func set() throws {
        let key = try arguments.next()
        let value = try arguments.next()
        var condition: ByteString?
        var expected: ByteString?
        var expiry: (form: DeadlineForm, time: ByteString)?
        var returnsFormer = false
        var keepsDeadline = false
        while let option = arguments.option() {
            // An option may be repeated, but not combined with another option of its kind.
            if let form = DeadlineForm(option: option), expiry == nil || expiry?.form == form, !keepsDeadline {
                expiry = (form, try arguments.next())
            } else if ["NX", "XX", "IFEQ", "IFNE"].contains(option), condition == nil || condition == option {
                expected = option.count > 2 ? try arguments.next() : nil
                condition = option
            } else if option == "KEEPTTL", expiry == nil {
                keepsDeadline = true
            } else if option == "GET" {
                returnsFormer = true
            } else {
                throw CommandError.syntax
            }
        }
        let deadline = try expiry.map { try self.deadline($0.time, $0.form) }
        let former = returnsFormer || expected != nil ? try keys.bytes(key) : nil
        let isAllowed =
            switch condition {
            case nil: true
            case "NX": try keys.entry(key) == nil
            case "XX": try keys.entry(key) != nil
            default: (former == expected) == (condition == "IFEQ")
            }
        if isAllowed {
            try keepsDeadline ? keys.update(key, to: Value(value)) : keys.set(key, to: Value(value), deadline: deadline)
        }
        if isAllowed, !returnsFormer { reply.ok() } else { reply.string(returnsFormer ? former : nil) }
    }

    fileprivate func setExpiring(_ form: DeadlineForm) throws {
        let key = try arguments.next()
        let deadline = try deadline(arguments.next(), form)
        try keys.set(key, to: Value(arguments.next()), deadline: deadline)
        reply.ok()
    }

    fileprivate func setAll(ifAbsent: Bool) throws {
        guard arguments.count.isMultiple(of: 2) else { throw CommandError.arity(of: arguments.commandName) }
        let pairs = arguments.rest().pairs
        if ifAbsent, try pairs.contains(where: { try keys.entry($0.0) != nil }) { return reply.flag(false) }
        for (key, value) in pairs { try keys.set(key, to: Value(value)) }
        if ifAbsent { reply.flag(true) } else { reply.ok() }
    }

    fileprivate func setAllExpiring() throws {
        let count = try arguments.integer(atLeast: 1, or: CommandError("invalid numkeys value or out of range"))
        guard count <= arguments.count / 2 else { throw CommandError.syntax }
        let pairs = try arguments.next(2 * count).pairs
        var mustExist: Bool?
        var deadline: Int?
        var keepsDeadlines = false
        while let option = arguments.option() {
            switch (option, DeadlineForm(option: option)) {
            case (_, let form?) where deadline == nil && !keepsDeadlines:
                deadline = try self.deadline(arguments.next(), form)
            case ("KEEPTTL", _) where deadline == nil: keepsDeadlines = true
            case ("NX", _) where mustExist != true: mustExist = false
            case ("XX", _) where mustExist != false: mustExist = true
            default: throw CommandError.syntax
            }
        }
        if let mustExist, try pairs.contains(where: { try (keys.entry($0.0) != nil) != mustExist }) {
            return reply.flag(false)
        }
        for (key, value) in pairs {
            try keepsDeadlines
                ? keys.update(key, to: Value(value)) : keys.set(key, to: Value(value), deadline: deadline)
        }
        reply.flag(true)
    }

    fileprivate func getAll() throws {
        reply.array(arguments.count)
        for key in arguments.rest() where !reply.isTruncated {
            reply.string(try keys.entry(key).flatMap { StringValue($0.value) }.map(keys.bytes(of:)))
        }
    }

    fileprivate func getAndSet() throws {
        let key = try arguments.next()
        reply.string(try keys.bytes(key))
        try keys.set(key, to: Value(arguments.next()))
    }

    fileprivate func getAndDelete() throws {
        let key = try arguments.next()
        reply.string(try keys.bytes(key))
        try keys.remove(key)
    }

    fileprivate func getAndExpire() throws {
        let key = try arguments.next()
        let option = arguments.option()
        let form = option.flatMap(DeadlineForm.init(option:))
        guard form != nil || option == nil || option == "PERSIST" else { throw CommandError.syntax }
        let time = form == nil ? nil : try arguments.next()
        try arguments.finish()
        let deadline = try form.flatMap { form in try time.map { try self.deadline($0, form) } }
        guard let string = try keys.string(key) else { return reply.null() }
        let storedDeadline = deadline ?? Entry.noDeadline
        if option != nil, try keys.entry(key)?.deadline != storedDeadline {
            try keys.set(key, to: string.value, deadline: deadline)
        }
        reply.string(keys.bytes(of: string))
    }

    fileprivate func deleteIf() throws {
        let key = try arguments.next()
        guard !arguments.isEmpty else { return reply.flag(try keys.remove(key)) }
        let isEqual = try arguments.choice("IFEQ", "IFNE")
        let value = try arguments.next()
        try arguments.finish()
        try delete(key, ifEqualTo: value, isEqual)
    }

    fileprivate func delete(_ key: ByteString, ifEqualTo value: ByteString, _ isEqual: Bool = true) throws {
        reply.flag(try (keys.bytes(key) == value) == isEqual && keys.remove(key))
    }

    // MARK: - Parts of strings

    /// Overwrites a part of a key's string, and returns the new length.
    @discardableResult
    func write(_ bytes: ByteString, at offset: Int, of key: ByteString) throws -> Int {
        var string = try keys.string(key) ?? StringValue()
        guard offset <= StringValue.bytesMax - bytes.count else { throw CommandError.stringTooLong }
        string.write(bytes, at: offset)
        try keys.update(key, to: string.value)
        return string.count
    }

    fileprivate func append() throws {
        let key = try arguments.next()
        reply.integer(try write(arguments.next(), at: keys.string(key)?.count ?? 0, of: key))
    }

    fileprivate func setRange() throws {
        let key = try arguments.next()
        let offset = try arguments.integer()
        let bytes = try arguments.next()
        guard offset >= 0 else { throw CommandError("offset is out of range") }
        reply.integer(try bytes.isEmpty ? keys.string(key)?.count ?? 0 : write(bytes, at: offset, of: key))
    }

    fileprivate func getRange() throws {
        let key = try arguments.next()
        let first = try arguments.integer()
        let last = try arguments.integer()
        let string = try keys.string(key) ?? StringValue()
        reply.string(
            last < 0 && last < first && first < 0 ? "" : string.bytes(in: Self.range(first, last, of: string.count)))
    }

    /// Returns a range of a string. Unlike in a list, an end before the first byte means the first byte.
    static func range(_ first: Int, _ last: Int, of count: Int) -> Range<Int> {
        Range(first, through: max(last, -count), of: count)
    }

    // MARK: - Numbers

    /// Returns the sum of a counter and an increment.
    static func sum(_ counter: Int, _ increment: Int) throws(CommandError) -> Int {
        let (sum, overflows) = counter.addingReportingOverflow(increment)
        guard !overflows else { throw CommandError("increment or decrement would overflow") }
        return sum
    }

    /// Returns the sum of a counter and an increment.
    static func sum(_ counter: ByteString, _ increment: ByteString) throws(CommandError) -> ByteString {
        guard let sum = ByteString(sumOf: counter, increment) else {
            throw CommandError("increment would produce NaN or Infinity")
        }
        return sum
    }

    fileprivate func increment(_ key: ByteString, by increment: Int) throws {
        guard let counter = (try keys.bytes(key) ?? "0").integer else { throw CommandError.notInteger }
        let sum = try Self.sum(counter, increment)
        try keys.update(key, to: Value(ByteString(sum)))
        reply.integer(sum)
    }

    fileprivate func decrement() throws {
        let key = try arguments.next()
        let decrement = try arguments.integer()
        guard decrement > .min else { throw CommandError("decrement would overflow") }
        try increment(key, by: -decrement)
    }

    fileprivate func incrementByFloat() throws {
        let key = try arguments.next()
        let counter = try keys.bytes(key) ?? "0"
        let increment = try arguments.next()
        guard counter.double != nil, increment.double != nil else { throw CommandError.notFloat }
        let sum = try Self.sum(counter, increment)
        try keys.update(key, to: Value(sum))
        reply.string(sum)
    }

    // MARK: - LCS

    fileprivate func longestCommonSubsequence() throws {
        let strings = try arguments.next(2).map { key in
            guard let value = try keys.entry(key)?.value else { return [] as [UInt8] }
            return try StringValue(value)?.whole.bytes
                ?? CommandError("The specified keys must contain string values").thrown()
        }
        var wantsLength = false
        var wantsIndices = false
        var wantsMatchLengths = false
        var leastLength = 0
        while let option = arguments.option() {
            switch option {
            case "LEN": wantsLength = true
            case "IDX": wantsIndices = true
            case "WITHMATCHLEN": wantsMatchLengths = true
            case "MINMATCHLEN": leastLength = try arguments.integer()
            default: throw CommandError.syntax
            }
        }
        guard !(wantsLength && wantsIndices) else {
            throw CommandError("If you want both the length and indexes, please just use IDX.")
        }
        let matches = try Self.commonRuns(strings[0], strings[1])
        keys.work += strings[0].count * strings[1].count / 4
        let length = matches.reduce(0) { $0 + $1.one.count }
        guard wantsIndices else {
            return wantsLength
                ? reply.integer(length) : reply.string(ByteString(matches.reversed().flatMap { strings[0][$0.one] }))
        }
        let listed = matches.filter { $0.one.count >= leastLength }
        reply.map(2)
        reply.string("matches")
        reply.array(listed.count)
        for (one, other) in listed {
            reply.array(wantsMatchLengths ? 3 : 2)
            for range in [one, other] { reply.integers([range.lowerBound, range.upperBound - 1]) }
            if wantsMatchLengths { reply.integer(one.count) }
        }
        reply.field("len", number: length)
    }

    /// Returns the runs of a longest common subsequence, from the last run to the first.
    private static func commonRuns(_ one: [UInt8], _ other: [UInt8]) throws -> [(one: Range<Int>, other: Range<Int>)] {
        let width = other.count + 1
        guard (one.count + 1) * width <= StringValue.bytesMax / 4 else {
            throw CommandError.limit("Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len")
        }
        // The length for each pair of prefixes.
        var lengths = [UInt16](repeating: 0, count: (one.count + 1) * width)
        for row in one.indices {
            for column in other.indices {
                let before = row * width + column
                lengths[before + width + 1] =
                    one[row] == other[column] ? lengths[before] + 1 : max(lengths[before + 1], lengths[before + width])
            }
        }
        var runs = [(one: Range<Int>, other: Range<Int>)]()
        var row = one.count
        var column = other.count
        while row > 0, column > 0 {
            let rowEnd = row
            let columnEnd = column
            while row > 0, column > 0, one[row - 1] == other[column - 1] {
                row -= 1
                column -= 1
            }
            if row < rowEnd {
                runs.append((row..<rowEnd, column..<columnEnd))
            } else if lengths[(row - 1) * width + column] > lengths[row * width + column - 1] {
                row -= 1
            } else {
                column -= 1
            }
        }
        return runs
    }
}
