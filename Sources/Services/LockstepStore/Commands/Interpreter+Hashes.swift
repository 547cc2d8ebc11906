extension Command {
    static let hashes = [
        Command("hset", -4, .grow) { try $0.reply.integer($0.setFields()) },
        Command("hmset", -4, .grow) { try $0.setFieldsAndConfirm() },
        Command("hsetnx", 4, .grow) { try $0.setFieldIfAbsent() },
        Command("hget", 3) { try $0.reply.string($0.nextHash()[$0.arguments.next()]) },
        Command("hmget", -3) { try $0.reply(values: $0.nextHash(), of: $0.arguments.rest()) },
        Command("hexists", 3) { try $0.reply.flag($0.nextHash()[$0.arguments.next()] != nil) },
        Command("hstrlen", 3) { try $0.reply.integer($0.nextHash()[$0.arguments.next()]?.count ?? 0) },
        Command("hlen", 2) { try $0.reply.integer($0.nextHash().count) },
        Command("hkeys", 2) { try $0.reply.strings($0.nextHash().pairs.map(\.field)) },
        Command("hvals", 2) { try $0.reply.strings($0.nextHash().pairs.map(\.value)) },
        Command("hgetall", 2) { try $0.getAllFields() },
        Command("hdel", -3, .write) { try $0.deleteFields() },
        Command("hincrby", 4, .grow) { try $0.incrementField() },
        Command("hincrbyfloat", 4, .grow) { try $0.incrementFieldByFloat() },
        Command("hrandfield", -2) { try $0.randomFields() },
        Command("hscan", -3) { try $0.scanFields() },
        Command("hexpire", -6, .write) { try $0.expireFields(.seconds) },
        Command("hpexpire", -6, .write) { try $0.expireFields(.milliseconds) },
        Command("hexpireat", -6, .write) { try $0.expireFields(.unixSeconds) },
        Command("hpexpireat", -6, .write) { try $0.expireFields(.unixMilliseconds) },
        Command("hpersist", -5, .write) { try $0.persistFields() },
        Command("httl", -5) { try $0.readFieldDeadlines(.seconds) },
        Command("hpttl", -5) { try $0.readFieldDeadlines(.milliseconds) },
        Command("hexpiretime", -5) { try $0.readFieldDeadlines(.unixSeconds) },
        Command("hpexpiretime", -5) { try $0.readFieldDeadlines(.unixMilliseconds) },
        Command("hgetdel", -5, .write) { try $0.getAndDeleteFields() },
        Command("hgetex", -5, .write) { try $0.getAndExpireFields() },
        Command("hsetex", -6, .grow) { try $0.setExpiringFields() },
    ]
}

extension Interpreter {
    fileprivate func nextHash() throws -> HashValue { try keys.container(arguments.next()) ?? HashValue() }

    fileprivate func reply(values hash: HashValue, of fields: ArraySlice<ByteString>) {
        reply.array(fields.count)
        for field in fields { reply.string(hash[field]) }
    }

    /// Returns the number of new fields.
    fileprivate func setFields() throws -> Int {
        let key = try arguments.next()
        let words = arguments.rest()
        guard words.count.isMultiple(of: 2) else { throw CommandError.arity(of: arguments.commandName) }
        let count = try keys.change(key, HashValue.self) { hash in words.pairs.count { hash.set($0, to: $1) } }
        keys.ensureEvent(of: key)
        return count
    }

    fileprivate func setFieldsAndConfirm() throws {
        _ = try setFields()
        reply.ok()
    }

    fileprivate func setFieldIfAbsent() throws {
        let key = try arguments.next()
        let field = try arguments.next()
        let value = try arguments.next()
        reply.flag(try keys.change(key, HashValue.self) { $0[field] == nil && $0.set(field, to: value) })
    }

    fileprivate func getAllFields() throws {
        let pairs = try nextHash().pairs
        reply.map(pairs.count)
        for (field, value) in pairs { reply.field(field, value) }
    }

    fileprivate func deleteFields() throws {
        let key = try arguments.next()
        let fields = arguments.rest()
        reply.integer(try keys.change(key, HashValue.self) { hash in fields.count { hash.remove($0) } })
    }

    fileprivate func incrementField() throws {
        let key = try arguments.next()
        let field = try arguments.next()
        let increment = try arguments.integer()
        try keys.change(key, HashValue.self) { hash in
            guard let counter = (hash[field] ?? "0").integer else { throw CommandError("hash value is not an integer") }
            let sum = try Self.sum(counter, increment)
            hash.set(field, to: ByteString(sum), keepingDeadline: true)
            reply.integer(sum)
        }
    }

    fileprivate func incrementFieldByFloat() throws {
        let key = try arguments.next()
        let field = try arguments.next()
        let increment = try arguments.next()
        guard let number = increment.double else { throw CommandError.notFloat }
        guard number.isFinite else { throw CommandError("value is NaN or Infinity") }
        try keys.change(key, HashValue.self) { hash in
            guard case let counter = hash[field] ?? "0", counter.double != nil else {
                throw CommandError("hash value is not a float")
            }
            let sum = try Self.sum(counter, increment)
            hash.set(field, to: sum, keepingDeadline: true)
            reply.string(sum)
        }
    }

    /// Answers `HRANDFIELD` or `ZRANDMEMBER`.
    ///
    /// - Parameters:
    ///   - option: The option that asks for the values too.
    ///   - write: Writes the element of a rank, with its value or without.
    func replyWithRandomElements<Contents: Container>(
        _ type: Contents.Type, option: ByteString, _ write: (Contents, _ rank: Int, _ withValue: Bool) -> Void
    ) throws {
        let key = try arguments.next()
        let count = arguments.isEmpty ? nil : try arguments.negatableInteger()
        let withValues = arguments.accept(option)
        try arguments.finish()
        let contents = try keys.container(key, type) ?? Contents()
        let ranks = try randomRanks(count ?? 1, below: contents.value.count)
        if count != nil { withValues ? reply.pairs(ranks.count) : reply.array(ranks.count) }
        if count == nil, ranks.isEmpty { reply.null() }
        for rank in ranks {
            if withValues { reply.pair() }
            write(contents, rank, withValues)
        }
    }

    fileprivate func randomFields() throws {
        try replyWithRandomElements(HashValue.self, option: "WITHVALUES") { hash, rank, withValue in
            let (field, value) = hash[rank: rank]
            if withValue { reply.field(field, value) } else { reply.string(field) }
        }
    }

    fileprivate func scanFields() throws {
        let hash = try nextHash()
        let options = try ScanOptions(&arguments, extra: "NOVALUES")
        scan(hash.fields, options, small: { hash.pairs.map(\.field) }, value: \.value)
    }

    // MARK: - Fields that expire

    /// Reads `FIELDS`, a number, and that many fields, each of which takes `width` words.
    private func listedFields(width: Int = 1) throws(CommandError) -> ArraySlice<ByteString> {
        guard arguments.accept("FIELDS") else { throw .syntax }
        let count = try arguments.integer()
        guard count > 0, arguments.count.quotientAndRemainder(dividingBy: width) == (count, 0) else {
            throw CommandError("numfields should be greater than 0 and match the provided number of fields")
        }
        return arguments.rest()
    }

    /// Reads `EX`, `PX`, `EXAT` or `PXAT` with its time; returns nil, and reads nothing, at any other argument.
    private func fieldDeadline() throws -> Int? {
        guard !arguments.isEmpty, let form = DeadlineForm(option: arguments.all[arguments.index].uppercased) else {
            return nil
        }
        return try deadline(arguments.next(2)[arguments.index - 1], form, atLeast: 0)
    }

    /// Sets the deadline of a field that exists. A deadline that has passed removes the field.
    private func expire(_ field: ByteString, of hash: inout HashValue, at deadline: Int?) {
        if let deadline, keys.hasPassed(deadline) { hash.remove(field) } else { hash.setDeadline(deadline, of: field) }
    }

    fileprivate func expireFields(_ form: DeadlineForm) throws {
        let key = try arguments.next()
        let time = try arguments.next()
        var condition = DeadlineCondition()
        while !arguments.isEmpty, condition.add(arguments.all[arguments.index].uppercased) { _ = try arguments.next() }
        try condition.check()
        let fields = try listedFields()
        let deadline = try deadline(time, form, atLeast: 0)
        try keys.change(key, HashValue.self) { hash in
            let results = fields.map { field in
                guard hash[field] != nil else { return -2 }
                guard condition.allows(deadline, inPlaceOf: hash.deadline(of: field)) else { return 0 }
                expire(field, of: &hash, at: deadline)
                return hash[field] == nil ? 2 : 1
            }
            reply.integers(results)
        }
    }

    fileprivate func persistFields() throws {
        let key = try arguments.next()
        let fields = try listedFields()
        try keys.change(key, HashValue.self) { hash in
            reply.array(fields.count)
            for field in fields {
                reply.integer(hash[field] == nil ? -2 : hash.deadline(of: field) == nil ? -1 : 1)
                hash.setDeadline(nil, of: field)
            }
        }
    }

    fileprivate func readFieldDeadlines(_ form: DeadlineForm) throws {
        let key = try arguments.next()
        let fields = try listedFields()
        let hash = try keys.container(key) ?? HashValue()
        reply.integers(
            fields.map { hash[$0] == nil ? -2 : hash.deadline(of: $0).map { form.number($0, now: keys.now) } ?? -1 })
    }

    fileprivate func getAndDeleteFields() throws {
        let key = try arguments.next()
        let fields = try listedFields()
        try keys.change(key, HashValue.self) { hash in
            reply.array(fields.count)
            for field in fields {
                reply.string(hash[field])
                hash.remove(field)
            }
        }
    }

    fileprivate func getAndExpireFields() throws {
        let key = try arguments.next()
        let deadline = try fieldDeadline()
        let changes = deadline != nil || arguments.accept("PERSIST")
        let fields = try listedFields()
        try keys.change(key, HashValue.self) { hash in
            reply.array(fields.count)
            for field in fields {
                reply.string(hash[field])
                if changes, hash[field] != nil { expire(field, of: &hash, at: deadline) }
            }
        }
    }

    fileprivate func setExpiringFields() throws {
        let key = try arguments.next()
        var deadline: Int?
        var keepsDeadlines = false
        var keyMustExist: Bool?
        var fieldsMustExist: Bool?
        while !arguments.isEmpty, arguments.all[arguments.index].uppercased != "FIELDS" {
            if deadline == nil, !keepsDeadlines, let stated = try fieldDeadline() {
                deadline = stated
                continue
            }
            switch arguments.option() {
            case "KEEPTTL" where deadline == nil: keepsDeadlines = true
            case "NX" where keyMustExist != true: keyMustExist = false
            case "XX" where keyMustExist != false: keyMustExist = true
            case "FNX" where fieldsMustExist != true: fieldsMustExist = false
            case "FXX" where fieldsMustExist != false: fieldsMustExist = true
            default: throw CommandError.syntax
            }
        }
        let pairs = try listedFields(width: 2).pairs
        try keys.change(key, HashValue.self) { hash in
            guard keyMustExist != hash.isEmpty, pairs.allSatisfy({ fieldsMustExist != (hash[$0.0] == nil) }) else {
                return reply.flag(false)
            }
            for (field, value) in pairs {
                hash.set(field, to: value, keepingDeadline: keepsDeadlines)
                if deadline != nil { expire(field, of: &hash, at: deadline) }
            }
            reply.flag(true)
        }
    }
}
