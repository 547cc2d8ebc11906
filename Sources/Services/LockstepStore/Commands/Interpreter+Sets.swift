extension Command {
    static let sets = [
        Command("sadd", -3, .grow) { try $0.changeMembers { $0.insert($1) } },
        Command("srem", -3, .write) { try $0.changeMembers { $0.remove($1) } },
        Command("smove", 4, .write, keys: .firstTwo) { try $0.moveMember() },
        Command("spop", -2, .write) { try $0.randomMembers(removing: true) },
        Command("srandmember", -2) { try $0.randomMembers(removing: false) },
        Command("scard", 2) { try $0.reply.integer($0.nextSet().count) },
        Command("sismember", 3) { try $0.reply.flag($0.nextSet().contains($0.arguments.next())) },
        Command("smismember", -3) { try $0.checkMembers() },
        Command("smembers", 2) { try $0.reply(members: $0.nextSet().members) },
        Command("sscan", -3) { try $0.scanMembers() },
        Command("sinter", -2, .linear, keys: .all) { try $0.combineSets(.intersection, stores: false) },
        Command("sunion", -2, .linear, keys: .all) { try $0.combineSets(.union, stores: false) },
        Command("sdiff", -2, .linear, keys: .all) { try $0.combineSets(.difference, stores: false) },
        Command("sinterstore", -3, [.grow, .linear], keys: .all) { try $0.combineSets(.intersection, stores: true) },
        Command("sunionstore", -3, [.grow, .linear], keys: .all) { try $0.combineSets(.union, stores: true) },
        Command("sdiffstore", -3, [.grow, .linear], keys: .all) { try $0.combineSets(.difference, stores: true) },
        Command("sintercard", -3, .linear, keys: .counted(index: 1)) { try $0.countCommonMembers() },
    ]
}

/// The ways in which commands combine sets, or sorted sets.
enum SetOperation { case union, intersection, difference }

extension Interpreter {
    fileprivate func nextSet() throws -> SetValue { try keys.container(arguments.next()) ?? SetValue() }

    fileprivate func reply(members: [ByteString]) {
        reply.set(members.count)
        for member in members { reply.string(member) }
    }

    /// Replies with the number of members for which `change` returns true.
    fileprivate func changeMembers(_ change: (inout SetValue, ByteString) -> Bool) throws {
        let key = try arguments.next()
        let members = arguments.rest()
        reply.integer(try keys.change(key, SetValue.self) { set in members.count { change(&set, $0) } })
    }

    fileprivate func moveMember() throws {
        let source = try arguments.next()
        let destination = try arguments.next()
        let member = try arguments.next()
        guard let isMember = try keys.container(source, SetValue.self)?.contains(member) else {
            return reply.flag(false)
        }
        _ = try keys.container(destination, SetValue.self)
        if isMember, source != destination {
            try keys.change(source, SetValue.self) { $0.remove(member) }
            try keys.change(destination, SetValue.self) { $0.insert(member) }
        }
        reply.flag(isMember)
    }

    fileprivate func randomMembers(removing: Bool) throws {
        guard arguments.count <= 2 else { throw CommandError.syntax }
        let key = try arguments.next()
        let count =
            arguments.isEmpty
            ? nil : try removing ? arguments.integer(atLeast: 0, or: .notPositive) : arguments.negatableInteger()
        let members =
            try keys.container(key, SetValue.self).map { set in
                try randomRanks(count ?? 1, below: set.count).map { set[rank: $0] }
            } ?? []
        if removing { try keys.change(key, SetValue.self) { set in for member in members { set.remove(member) } } }
        if count == nil {
            reply.string(members.first)
        } else {
            removing ? reply(members: members) : reply.strings(members)
        }
    }

    fileprivate func checkMembers() throws {
        let set = try nextSet()
        reply.integers(arguments.rest().map { set.contains($0) ? 1 : 0 })
    }

    fileprivate func scanMembers() throws {
        let set = try nextSet()
        let options = try ScanOptions(&arguments, extra: nil)
        scan(set.numbers, options, small: { set.members })
    }

    private func combine(_ names: ArraySlice<ByteString>, by operation: SetOperation) throws -> [ByteString] {
        let sets = try names.map { try keys.container($0) ?? SetValue() }
        switch operation {
        case .union: return SetValue(sets.lazy.flatMap(\.members)).members
        case .difference: return sets[0].members.filter { member in !sets.dropFirst().contains { $0.contains(member) } }
        case .intersection:
            let smallest = sets.min { $0.count < $1.count } ?? SetValue()
            return smallest.members.filter { member in sets.allSatisfy { $0.contains(member) } }
        }
    }

    fileprivate func combineSets(_ operation: SetOperation, stores: Bool) throws {
        let destination = stores ? try arguments.next() : nil
        let members = try combine(arguments.rest(), by: operation)
        guard let destination else { return reply(members: members) }
        try keys.replace(destination, by: SetValue(members))
        reply.integer(members.count)
    }

    /// Reads the optional `LIMIT` of `SINTERCARD` and `ZINTERCARD`.
    func cardinalityLimit() throws(CommandError) -> Int {
        var limit = 0
        while arguments.accept("LIMIT") {
            limit = try arguments.integer(atLeast: 0, or: CommandError("LIMIT can't be negative"))
        }
        try arguments.finish()
        return limit == 0 ? .max : limit
    }

    fileprivate func countCommonMembers() throws {
        let count = try arguments.integer(atLeast: 1, or: CommandError("numkeys should be greater than 0"))
        guard count <= arguments.count else {
            throw CommandError("Number of keys can't be greater than number of args")
        }
        let names = try arguments.next(count)
        let limit = try cardinalityLimit()
        let sets = try names.map { try keys.container($0) ?? SetValue() }.sorted { $0.count < $1.count }
        var common = 0
        for (member, _) in sets[0].numbers where sets.dropFirst().allSatisfy({ $0.contains(member) }) {
            common += 1
            if common == limit { break }
        }
        reply.integer(common)
    }
}
